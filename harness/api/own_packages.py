"""Importing this fails with an explanation if a project's own package hides one that the harness needs.

The functions that write reports import it first. Otherwise they would find that out only after their runs.
"""

from importlib import import_module

from harness.host.hidden_packages import explaining_hidden_packages

with explaining_hidden_packages():
    import_module("nemesis.plan")
    import_module("reports.text")
