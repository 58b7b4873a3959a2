"""Loads and calls the code that users write: their faults, checks and hooks."""
