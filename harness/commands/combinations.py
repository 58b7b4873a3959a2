"""Refuses a command line in which an option would be ignored. Every command applies these rules to its arguments."""

import copy
from collections.abc import Mapping, Sequence
from typing import Any

import click

Given = dict[click.Parameter, list[Any]]
"""A parameter on the command line -> each of its values, as typed."""
ASSIGNMENT = "NAME=VALUE"
"""The metavar of a repeatable option that sets one value for each name."""


def given_values(command: click.Command, context: click.Context, arguments: Sequence[str]) -> Given:
    """Parse as if every option were repeatable. Otherwise click keeps only the last value."""
    repeatable = [copy.copy(parameter) for parameter in command.params]
    for parameter in repeatable:
        parameter.multiple = isinstance(parameter, click.Option)
    values, _, _ = click.Command(command.name, params=repeatable).make_parser(context).parse_args(list(arguments))
    given: Given = {}
    for parameter in command.params:
        value = values.get(str(parameter.name))
        if isinstance(value, str):
            given[parameter] = [value]
        elif isinstance(value, list | tuple) and value:
            given[parameter] = list(value)
    return given


def spelling(parameter: click.Parameter, value: object = None) -> str:
    """The long flag that gives this value, such as --no-explain. For an argument, its name in the usage line."""
    if isinstance(parameter, click.Argument):
        return parameter.human_readable_name.strip("[].")
    flags = parameter.secondary_opts if value is False else parameter.opts
    return next(flag for flag in flags if flag.startswith("--"))


def refuse_repeated(given: Given) -> None:
    for parameter, values in given.items():
        if isinstance(parameter, click.Argument):
            continue
        if not parameter.multiple:
            _expect_one_value(parameter, values)
        elif parameter.metavar == ASSIGNMENT:
            by_name: dict[str, list[str]] = {}
            for assignment in values:
                by_name.setdefault(assignment.partition("=")[0].strip(), []).append(assignment)
            for assignments in by_name.values():
                _expect_one_value(parameter, assignments)


def _expect_one_value(parameter: click.Parameter, values: Sequence[Any]) -> None:
    """The message leaves out the values, which may hold a secret."""
    different = list(dict.fromkeys(values))
    if len(different) < 2:
        return
    if parameter.secondary_opts:
        raise click.UsageError(f"{spelling(parameter)} contradicts {spelling(parameter, False)}; leave one out")
    what = spelling(parameter)
    if parameter.multiple:
        what += f" {different[0].partition('=')[0]}"
    raise click.UsageError(
        f"{what} is given with {len(different)} different values, but takes one; leave the others out"
    )


def refuse_without_effect(given: Given, needs: Mapping[str, str], excludes: Mapping[str, str]) -> None:
    """Both tables map a flag to others, separated by spaces: those that need it, and those that it makes pointless."""
    flags = {spelling(parameter, values[-1]) for parameter, values in given.items()}
    for needed, dependent in needs.items():
        if needed not in flags and (ignored := [flag for flag in dependent.split() if flag in flags]):
            raise click.UsageError(f"{', '.join(ignored)}: only with {needed}")
    for flag, excluded in excludes.items():
        if flag in flags and (ignored := [other for other in excluded.split() if other in flags]):
            raise click.UsageError(f"{', '.join(ignored)} cannot be combined with {flag}, and would have no effect")
