"""Embedded stores behind a small server, for benchmarks/hunt/README.md."""
