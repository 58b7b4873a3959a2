"""Runs one plan, from its start to its verdict."""
