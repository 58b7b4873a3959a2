"""The reference of the command line has every command."""

import re

import click

from harness.commands.cli import COMMANDS, torture
from tools.documents.commands import reference


def test_reference_names_every_option_under_its_command() -> None:
    rows = dict(re.findall(r"^\| `torture (\w+)` (.*)$", reference(), re.MULTILINE))
    for name in COMMANDS:
        command = torture.get_command(click.Context(torture), name)
        assert command is not None
        named = {"--json", *re.findall(r"--[\w-]+", rows[name])}
        options = [option for option in command.params if isinstance(option, click.Option) and not option.hidden]
        assert [option.name for option in options if named.isdisjoint(option.opts)] == [], name


def test_every_command_takes_json_as_the_reference_says() -> None:
    for name in COMMANDS:
        command = torture.get_command(click.Context(torture), name)
        assert command is not None
        assert any("--json" in parameter.opts for parameter in command.params), name
