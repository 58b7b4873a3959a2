"""Markdown tables for generated pages.

Cells must be trusted text; for output of a tested system, see ``reports.formats.summary``.
"""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from harness.host.ownership import containing, write_marked

_NUMBER = re.compile(r"[-–+≥ ]*(\d|$)")


def is_numeric(column: Iterable[str]) -> bool:
    """Whether every cell starts with a number, is a dash or is empty."""
    return all(map(_NUMBER.match, column))


def markdown_table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Columns of numbers are right-aligned.

    A cell may be a docstring: its line breaks and double backticks are converted.
    """
    cells = [[_cell_text(cell) for cell in row] for row in rows]
    rule = []
    for index in range(len(columns)):
        column = (row[index] for row in cells)
        rule.append("---:" if is_numeric(column) else "---")
    return "".join(f"| {' | '.join(line)} |\n" for line in (columns, rule, *cells))


def _cell_text(cell: object) -> str:
    one_line = " ".join(str(cell).split())
    return one_line.replace("``", "`").replace("|", "\\|")


def write_document(path: Path, text: str) -> None:
    """Write a generated page. Raises NotReplaced if the file has another title."""
    title, _, _ = text.partition("\n")
    write_marked(path, text.encode(), containing(f"{title}\n".encode()))
