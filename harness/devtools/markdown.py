"""Markdown tables for generated pages. Cells must be trusted text; for output of a tested system, see ``reports.summary``."""

import re
from collections.abc import Iterable, Sequence

_NUMBER = re.compile(r"[-–+≥ ]*(\d|$)")


def is_numeric(column: Iterable[str]) -> bool:
    """Whether every cell starts with a number, is a dash or is empty."""
    return all(map(_NUMBER.match, column))


def markdown_table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Columns of numbers are right-aligned. A cell may be a docstring: its line breaks and double backticks are converted."""
    cells = [[" ".join(str(cell).replace("``", "`").split()).replace("|", "\\|") for cell in row] for row in rows]
    rule = ["---:" if is_numeric(row[index] for row in cells) else "---" for index in range(len(columns))]
    return "".join(f"| {' | '.join(line)} |\n" for line in (columns, rule, *cells))
