"""What past releases offered still exists under its old name.

``modules.txt``: a module a line, then its public functions, classes (with their methods and fields) and constants.
``commands.txt``: a command a line, then its options and their choices. ``rules.txt``: rule ids.
"""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from pathlib import Path

import click
import pytest

from harness import cli
from harness.documents.rules import document
from harness.moved import MOVED


def listed(file: str) -> dict[str, list[str]]:
    lines = (line.partition(":") for line in Path(__file__).with_name(file).read_text().splitlines())
    return {owner: names.split() for owner, _, names in lines}


RELEASED = listed("modules.txt")
COMMANDS = listed("commands.txt")


@pytest.mark.parametrize("path", RELEASED)
def test_a_released_module_offers_what_it_did(path: str) -> None:
    module = import_module(path)
    missing = []
    for name in RELEASED[path]:
        owner, _, member = name.partition(".")
        found = getattr(module, owner, None)
        fields = {field for base in getattr(found, "__mro__", ()) for field in getattr(base, "__annotations__", {})}
        if not hasattr(module, owner) or (member and not hasattr(found, member) and member not in fields):
            missing.append(name)
    assert not missing, "keep them, or list them in RENAMED of harness/moved.py"


@pytest.mark.parametrize("name", COMMANDS)
def test_a_released_command_takes_the_options_it_did(name: str) -> None:
    group = next(value for value in vars(cli).values() if isinstance(value, click.Group))
    command = group.get_command(click.Context(group), name)
    assert command is not None
    options = {word: option for option in command.params for word in (*option.opts, *option.secondary_opts)}
    for word in COMMANDS[name]:
        option, _, choice = word.partition("=")
        assert option in options
        if choice:
            options[option].type.convert(choice, options[option], None)


def test_released_rule_ids_are_still_documented() -> None:
    page = document()
    assert [rule for rule in listed("rules.txt") if f"`{rule}`" not in page] == []


def test_what_moved_is_one_module_under_two_names() -> None:
    for old, new in MOVED.items():
        assert import_module(old) is import_module(new)
    for path in RELEASED:
        module = import_module(path)
        assert not module.__name__.startswith(tuple(f"{old}." for old in MOVED)), "a second copy was loaded"


def test_old_names_work_for_a_program_of_its_own() -> None:
    for command in (
        ["-m", "harness.time_limit"],
        ["-c", "import reports.gate"],
        ["-c", "import nemesis.strategies.aimed"],
    ):
        ended = subprocess.run([sys.executable, *command], capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended.stderr
