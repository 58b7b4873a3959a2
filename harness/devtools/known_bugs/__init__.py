"""Reproduces known bugs and documented limitations of real systems. To add one, add a row to ``rows.toml``."""
