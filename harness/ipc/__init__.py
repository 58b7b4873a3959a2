"""Starts the processes of a run and carries their messages. This package depends on nothing else in the project."""
