"""The reference of the command line has every command."""

from __future__ import annotations

from harness.cli import COMMANDS
from harness.devtools.documents.commands import reference


def test_reference_lists_every_command() -> None:
    text = reference()
    assert all(f"## torture {command}\n" in text for command in COMMANDS)
