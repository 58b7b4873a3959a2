"""Finds secrets in variables, commands and files, and masks them. See docs/reference/trust.md."""
