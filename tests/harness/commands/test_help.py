"""The help of every command fits a terminal, omits no option, and has examples that the command accepts."""

import re
import shlex

import click
import pytest

from harness.commands.cli import COMMANDS, torture

COLUMNS = 80
MAX_OPTIONS_IN_A_SECTION = 12

pytestmark = pytest.mark.parametrize("name", COMMANDS)


def command_and_help(name):
    command = torture.get_command(click.Context(torture), name)
    context = click.Context(command, info_name=f"torture {name}", terminal_width=COLUMNS, **torture.context_settings)
    return command, command.get_help(context)


def test_examples_are_accepted_by_the_parser(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "store/campaign/latest").mkdir(parents=True)
    command, text = command_and_help(name)
    _, _, examples = text.partition("\nExamples:\n")
    lines = [words for line in examples.splitlines() if (words := shlex.split(line, comments=True))]
    assert lines
    for words in lines:
        assert words[:2] == ["torture", name]
        command.make_context(name, words[2:], **torture.context_settings).close()


def test_help_fits_a_terminal(name):
    _, text = command_and_help(name)
    assert [line for line in text.splitlines() if len(line) > COLUMNS] == []


def test_every_option_appears_once_in_a_short_section(name):
    command, text = command_and_help(name)
    _, *sections = re.split(r"^\w.*:$", text, flags=re.MULTILINE)
    shown = [re.findall(r"^  (?:-\w, )?(--[\w-]+)", section, re.MULTILINE) for section in sections]
    options = [one for one in command.params if isinstance(one, click.Option) and not one.hidden]
    expected = [next(flag for flag in option.opts if flag.startswith("--")) for option in options]
    assert sorted(flag for flags in shown for flag in flags) == sorted([*expected, "--help"])
    assert max(map(len, shown)) <= MAX_OPTIONS_IN_A_SECTION
