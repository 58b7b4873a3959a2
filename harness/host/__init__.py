"""Starts the processes of a run. This package depends on nothing else in the project."""
