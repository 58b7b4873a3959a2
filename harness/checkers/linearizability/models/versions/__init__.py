"""Checks of stores with versions, and of their watches. ``docs/versions.md`` defines the operations."""
