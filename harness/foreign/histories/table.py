"""Histories in CSV, TSV and spreadsheet exports. A row is an event or a whole operation (see ``records``).

Cells may be separated by commas, semicolons, tabs or bars. A leading ``sep=;``, a title above the header, empty rows
and columns, quoted cells, decimal commas, and JSON or EDN lists in a cell are all supported.
"""

import csv
import io
import re
from collections import Counter
from collections.abc import Iterator
from typing import BinaryIO, NamedTuple

from harness.foreign.histories import records
from harness.foreign.histories.cells import TableRow, cell_value, restore_significant_spellings
from harness.foreign.histories.events import decode_utf8
from harness.foreign.histories.fields import ROLES, without_unit
from harness.foreign.histories.outcomes import NULL_WORDS
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.times import UNITS

SEPARATORS = (",", ";", "\t", "|")
MAX_HEADER_LINE = 30
_MIN_KNOWN_COLUMNS = 3
_KNOWN = frozenset(name for names in ROLES.values() for name in names.split()) | frozenset(ROLES)
_MARKDOWN_RULE = re.compile(r"\s*(:?-{2,}:?)?\s*$")
"""A cell of the separator row (``---``) below a Markdown table header."""


def header(text: str, task: ReadTask | None = None) -> tuple[int, str] | None:
    """(index of the header line, separator); None if the first lines have no header."""
    lines = text[: 1 << 20].splitlines()[:MAX_HEADER_LINE]
    given = {str(name).lower() for name in task.fields.values()} if task else set()
    best = None
    most_known = _MIN_KNOWN_COLUMNS - 1
    for at, line in enumerate(lines):
        for separator in SEPARATORS:
            if separator not in line:
                continue
            try:
                cells = [cell.strip() for cell in next(csv.reader([line], delimiter=separator))]
            except csv.Error:
                continue
            known = {cell for cell in cells if without_unit(cell)[0] in _KNOWN or cell.lower() in given}
            if len(known) > most_known:
                most_known = len(known)
                best = (at, separator)
    return best or _unknown_header(lines)


_NAME = re.compile(r"[^\W\d][\w .()/-]*$")


def _unknown_header(lines: list[str]) -> tuple[int, str] | None:
    """Take the first line as the header if it has only names and the next row has as many cells."""
    rows = [line for line in lines if line.strip()]
    if len(rows) < 2:
        return None
    first, second = rows[:2]
    for separator in SEPARATORS:
        if first.count(separator) == second.count(separator) >= 2:
            names = [name.strip(' "') for name in first.split(separator)]
            if all(map(_NAME.match, names)):
                return lines.index(first), separator
    return None


def matches(head: str) -> bool:
    return header(head) is not None


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    rows = list(_rows(file, task))
    yield from records.blocks(
        ((row.values, row.line) for row in rows),
        task,
        on_roles=lambda fields: restore_significant_spellings(rows, fields, task),
    )


def _require_header(text: str, task: ReadTask) -> tuple[int, str]:
    """Like ``header``, but after any number of blank lines. Raises FormatError if there is none."""
    blank = text.count("\n", 0, len(text) - len(text.lstrip()))
    found = header(text.split("\n", blank)[-1], task)
    if found is None:
        what = "expected a header line with the names of the columns, such as client,op,key,value,start,end"
        raise task.error(1, what)
    at, separator = found
    return at + blank, separator


def _is_filler(cells: list[str]) -> bool:
    is_empty = all(cell.strip().lower() in NULL_WORDS for cell in cells)
    return is_empty or all(map(_MARKDOWN_RULE.match, cells))


class _TextRow(NamedTuple):
    cells: list[str]
    first_line: int
    last_line: int
    """A quoted cell may span lines."""


def _split_rows(text: str, title_lines: int, separator: str, task: ReadTask) -> Iterator[_TextRow]:
    """The rows from the header on, which follows ``title_lines`` other lines."""
    start = sum(len(line) + 1 for line in text.split("\n")[:title_lines])
    reader = csv.reader(io.StringIO(text[start:]), delimiter=separator)
    first_line = title_lines + 1
    try:
        for cells in reader:
            last_line = title_lines + reader.line_num
            yield _TextRow(cells, first_line, last_line)
            first_line = last_line + 1
    except csv.Error as error:
        raise task.error(title_lines + reader.line_num, f"the row cannot be read: {error}") from None


def _rows(file: BinaryIO, task: ReadTask) -> Iterator[TableRow]:
    """Yield each row of data."""
    text = decode_utf8(file.read(), task.path, hint="; save it as CSV UTF-8, or name its code page: --encoding cp1252")
    title_lines, separator = _require_header(text, task)
    table = _split_rows(text, title_lines, separator, task)
    heading = next(table)
    names = [name.strip() for name in heading.cells]
    duplicate = next((name for name, count in Counter(names).items() if name and count > 1), None)
    if duplicate is not None:
        raise task.error(heading.first_line, f"two columns are called {duplicate!r}; rename one")
    for cells, first_line, last_line in table:
        if _is_filler(cells):
            continue
        follows_header = last_line == heading.first_line + 1
        if follows_header and _are_units(cells):
            units = map(_unit, cells)
            names = [f"{name}_{unit}" if unit else name for name, unit in zip(names, units, strict=False)]
            continue
        surplus = cells[len(names) :]
        if any(cell.strip() for cell in surplus):
            what = f"{len(cells)} cells in {len(names)} columns; a cell that contains {separator!r} must be quoted"
            raise task.error(first_line, what)
        if [cell.strip() for cell in cells] == names:
            continue  # concatenated files repeat their header
        texts = {name: cell.strip() for name, cell in zip(names, cells, strict=False) if name}
        try:
            yield TableRow({name: cell_value(text) for name, text in texts.items()}, texts, first_line)
        except ValueError as error:
            raise task.error(first_line, str(error)) from None


def _unit(cell: str) -> str:
    return cell.strip("()[] ").lower()


def _are_units(cells: list[str]) -> bool:
    """Whether a row gives the columns' units: ``,,,ms,ms``"""
    return all(_unit(cell) in UNITS or _unit(cell) in NULL_WORDS for cell in cells)
