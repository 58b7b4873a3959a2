"""Embedded stores behind a small server, for docs/reference/hunt.md."""
