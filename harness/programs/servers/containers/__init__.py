"""Reads Compose files, and fetches and unpacks container images."""
