"""Keeps the pages that show a run current when a command adds to that run."""

from pathlib import Path
from pkgutil import resolve_name

RENEW_SUMMARY = "harness.commands.make_torture.page:renew_summary"
"""It is loaded by name, because `make torture` builds on the commands."""


def renew_summary(run: Path) -> list[str]:
    """Returns warnings."""
    return list(resolve_name(RENEW_SUMMARY)(run))
