"""Reads, fetches and unpacks container images without root or a container engine. See ``docs/reference/images.md``."""
