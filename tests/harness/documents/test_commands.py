"""The reference of the command line has every command."""

from __future__ import annotations

import click

from harness.cli import COMMANDS, torture
from harness.documents.commands import reference


def test_reference_lists_every_command() -> None:
    text = reference()
    assert all(f"## torture {command}\n" in text for command in COMMANDS)


def test_every_command_takes_json_as_the_reference_says() -> None:
    for name in COMMANDS:
        command = torture.get_command(click.Context(torture), name)
        assert command is not None
        assert any("--json" in parameter.opts for parameter in command.params), name
