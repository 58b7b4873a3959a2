"""No option is ignored. The cases are generated from the parsers of all commands."""

import importlib

import click
import pytest

from harness.commands.cli import COMMANDS
from harness.commands.combinations import ASSIGNMENT, spelling
from harness.commands.help import Command

PARSERS = {name: importlib.import_module(module).command for name, (module, _) in COMMANDS.items()}
each_command = pytest.mark.parametrize("command", PARSERS.values(), ids=PARSERS)


@pytest.fixture(autouse=True)
def any_value_is_valid(monkeypatch):
    monkeypatch.setattr(click.Command, "parse_args", lambda *_: [])


def parse(command, *words):
    Command.parse_args(command, click.Context(command), list(words))


def options_of(command):
    return [parameter for parameter in command.params if isinstance(parameter, click.Option)]


def words_for(command, flag):
    """A command line that gives this option or argument."""
    (parameter,) = [one for one in command.params if flag in (spelling(one), *one.secondary_opts)]
    if isinstance(parameter, click.Argument):
        return ["a"] * (1 + command.params.index(parameter))
    return [flag] if parameter.is_flag else [flag, "a"]


@each_command
def test_option_with_one_value_refuses_a_second(command):
    assert isinstance(command, Command)
    for option in options_of(command):
        flag = spelling(option)
        if option.secondary_opts:
            words = [flag, *option.secondary_opts]
        elif option.metavar == ASSIGNMENT:
            words = [flag, "name=a", flag, "other=a", flag, "name=b"]
        elif not option.is_flag and not option.multiple:
            words = [option.opts[-1], "a", f"{flag}=b"]
        else:
            continue
        with pytest.raises(click.UsageError, match=f"^{flag} .*(different values|contradicts)"):
            parse(command, *words)


@each_command
def test_same_value_twice_and_repeatable_options_are_accepted(command, monkeypatch):
    monkeypatch.setattr(command, "needs", {})
    for option in options_of(command):
        flag = spelling(option)
        second = [flag, "b"] if option.multiple else words_for(command, flag)
        parse(command, *words_for(command, flag), *second)


@each_command
def test_option_without_effect_is_refused(command):
    for needed, flags in command.needs.items():
        for flag in flags.split():
            with pytest.raises(click.UsageError, match="only with"):
                parse(command, *words_for(command, flag))
            also = [
                word
                for one, others in command.needs.items()
                if needed in others.split()
                for word in words_for(command, one)
            ]
            parse(command, *words_for(command, flag), *words_for(command, needed), *also)
    for flag, others in command.excludes.items():
        for other in others.split():
            with pytest.raises(click.UsageError, match=other):
                parse(command, *words_for(command, flag), *words_for(command, other))
