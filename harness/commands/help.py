"""The class of all commands. Its help has the options in titled sections, followed by examples."""

from collections.abc import Mapping
from typing import Any

import click

from harness.commands.combinations import given_values, refuse_repeated, refuse_without_effect, spelling

MAX_TERM_COLUMNS = 22
"""A longer option gets a line of its own, which leaves room for the descriptions in an 80-column terminal."""


class Command(click.Command):
    """``examples`` maps a purpose to a command line. ``sections`` maps a title to flags, separated by spaces.

    The options that no section names come last. ``combinations.py`` describes ``needs`` and ``excludes``.
    """

    def __init__(
        self,
        *args: Any,
        examples: Mapping[str, str] | None = None,
        sections: Mapping[str, str] | None = None,
        needs: Mapping[str, str] | None = None,
        excludes: Mapping[str, str] | None = None,
        **kwargs: Any,
    ) -> None:
        super().__init__(*args, **kwargs)
        self.examples = examples or {}
        self.sections = sections or {}
        self.needs = needs or {}
        self.excludes = excludes or {}
        for parameter in self.params:
            parameter.metavar = parameter.metavar or _number_metavar(parameter.type)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        rest = super().parse_args(ctx, list(args))
        given = given_values(self, ctx, args)
        refuse_repeated(given)
        refuse_without_effect(given, self.needs, self.excludes)
        return rest

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        options = [parameter for parameter in self.get_params(ctx) if isinstance(parameter, click.Option)]
        rows = {spelling(option): option.get_help_record(ctx) for option in options}  # None for a hidden option
        longest = max(len(term) for term, _ in filter(None, rows.values()))
        width = min(longest, MAX_TERM_COLUMNS)
        sections = {title: [rows.pop(flag) for flag in flags.split()] for title, flags in self.sections.items()}
        sections["Other options" if sections else "Options"] = list(rows.values())
        for title, section in sections.items():
            aligned = [(term.ljust(width), about) for term, about in filter(None, section)]
            with formatter.section(title):
                formatter.write_dl(aligned, col_max=width)

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Examples"):
            indent = " " * formatter.current_indent
            for purpose, line in self.examples.items():
                formatter.write(f"{indent}# {purpose}\n{indent}{line}\n")  # never wrapped, so that it can be pasted


def _number_metavar(kind: click.ParamType[Any]) -> str | None:
    """Replaces click's INTEGER RANGE and FLOAT RANGE; the range itself follows the description."""
    if kind.name in ("integer", "integer range"):
        return "N"
    if kind.name == "float range":
        return "NUMBER"
    return None
