"""Fits labelled paragraphs on one screen, by shortening the least important ones."""

from collections.abc import Sequence
from typing import NamedTuple

import click

from harness.commands.output import MAX_SENTENCE, print_styled
from harness.commands.wrapping import wrapped_to
from reports.wording import count, printed

ROWS = 20
"""A screen of 24 rows also holds the command, its first message and the next prompt."""
COLUMNS = 100
"""A narrower terminal gets more rows, so that it shows about as much."""
LABEL_COLUMNS = 21
CUT = " …"


class Paragraph(NamedTuple):
    label: str
    text: str
    colour: str | None = None
    """The colour of the label."""
    is_essential: bool = False
    """If so, it is printed in full, even if the screen then overflows."""


def print_fitted(paragraphs: Sequence[Paragraph], rows: int, columns: int) -> None:
    """Print the paragraphs in at most ``rows`` rows. The last ones are shortened first, and then left out."""
    heights = [len(_lines(paragraph, columns)) for paragraph in paragraphs]
    optional = [index for index, paragraph in enumerate(paragraphs) if not paragraph.is_essential]
    for index in reversed(optional):
        excess = max(0, sum(heights) - rows)
        heights[index] = max(1, heights[index] - excess)
    if sum(heights) > rows:
        excess = sum(heights) - rows + 1  # one row says what is left out
        for index in optional[-excess:]:
            heights[index] = 0
    for paragraph, height in zip(paragraphs, heights, strict=True):
        if height:
            _print(paragraph, height, columns)
    if left_out := heights.count(0):
        click.echo(f"  … and {count(left_out, 'more line')} in the report")


def _label(paragraph: Paragraph) -> str:
    return f"  {paragraph.label} ".ljust(LABEL_COLUMNS)


def _lines(paragraph: Paragraph, columns: int) -> list[str]:
    return wrapped_to(columns, _label(paragraph), printed(paragraph.text, MAX_SENTENCE)).split("\n")


def _print(paragraph: Paragraph, height: int, columns: int) -> None:
    lines = _lines(paragraph, columns)
    if len(lines) > height:
        lines = _lines(paragraph, columns - len(CUT))[:height]
        lines[-1] += CUT
    label = _label(paragraph)
    print_styled(label, fg=paragraph.colour, nl=False)
    click.echo("\n".join(lines).removeprefix(label))
