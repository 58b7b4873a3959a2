"""Turns the cells of a table into values, without making different keys or values equal.

A table has no types, so the cell ``1.10`` may be a number or a version. It counts as a number, unless the file shows
that its spelling matters: ``1.1`` is a key too, or is written too. Both then stay text.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import msgspec

from harness.foreign.histories import edn
from harness.foreign.histories.events import frozen, strip_invisible
from harness.foreign.histories.fields import EVENT_TYPES, Fields, normalize_name
from harness.foreign.histories.numerals import float_or_text
from harness.foreign.histories.outcomes import NULL_WORDS
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import WRITES

_NUMBER = re.compile(r"[+-]?(?:0|[1-9][0-9]*)(?:\.(?P<decimals>[0-9]+))?(?:[eE](?P<exponent>[+-][0-9]{1,9}))?")
_FLAGS = frozenset({"true", "false", "TRUE", "FALSE", "True", "False"})
_NIL = frozenset({"", "null", "NULL", "nil", "None"})
"""These mean "no value" even as the argument of a write. The other ``NULL_WORDS``, such as NaN, are data there."""
_DATA_ROLES = ("value", "new", "expected", "result", "seen")


class TableRow(NamedTuple):
    values: dict[str, Any]
    texts: dict[str, str]
    """The cells as they are written, without the space around them."""
    line: int


def cell_value(cell: str) -> Any:
    """A cell as a number, a list, None or text. Raises ValueError for a number that a spreadsheet has rounded."""
    text = strip_invisible(cell)
    if text.lower() in NULL_WORDS:
        return None
    if number := _NUMBER.fullmatch(text):
        return _number(text, number["decimals"], number["exponent"])
    if text[0] in "[{(":
        try:
            return _decode_json(text)
        except msgspec.DecodeError:
            return edn.read_value(text)
    if text in _FLAGS:
        return text.lower() == "true"
    return text


_decode_json = msgspec.json.Decoder(float_hook=float_or_text).decode


def _number(text: str, decimals: str | None, exponent: str | None) -> int | float | str:
    if decimals is None and exponent is None:
        return int(text) if len(text) <= sys.int_info.default_max_str_digits else text
    # As in 1.70001E+12: many decimals, but too few for all digits of the integer.
    if decimals and exponent and 4 <= len(decimals) < int(exponent):
        raise ValueError(f"a spreadsheet has rounded {text}; save the column as whole numbers or text")
    return float_or_text(text)


def restore_significant_spellings(rows: list[TableRow], fields: Fields, task: ReadTask) -> None:
    """Change those values back to their text whose conversion has merged two keys, clients or written values."""
    keys = fields.all("key")
    _restore(rows, keys, _merged(_cells(rows, keys)))

    clients = fields.all("process")
    _restore(rows, clients, _merged(cell for cell in _cells(rows, clients) if cell.value is not None))

    writes = [row for row in rows if _is_write(row, fields, task)]
    significant: set[str] = set()
    for column in fields.all("value") + fields.all("new"):  # one by one: pandas writes 1.0 in a column with blanks
        written = list(_cells(writes, [column]))
        significant |= _merged(cell for cell in written if cell.value is not None)
        significant |= {cell.text for cell in written if cell.value is None} - _NIL
    _restore(rows, [name for role in _DATA_ROLES for name in fields.all(role)], significant)


class _Cell(NamedTuple):
    text: str
    value: Any


def _cells(rows: list[TableRow], columns: list[str]) -> Iterator[_Cell]:
    return (_Cell(row.texts[name], row.values[name]) for row in rows for name in columns if name in row.texts)


def _merged(cells: Iterable[_Cell]) -> set[str]:
    """The texts that have the same value as another text. The layout of a list or a map is never significant."""
    spellings: dict[Any, set[str]] = defaultdict(set)
    for text, value in cells:
        if not isinstance(value, list | tuple | dict | set | frozenset):
            spellings[frozen(value)].add(text)
    return {text for texts in spellings.values() if len(texts) > 1 for text in texts if text}


def _restore(rows: list[TableRow], columns: list[str], texts: set[str]) -> None:
    if not texts:
        return
    for row in rows:
        row.values.update({name: row.texts[name] for name in columns if row.texts.get(name) in texts})


def _is_write(row: TableRow, fields: Fields, task: ReadTask) -> bool:
    """Whether the row has the argument of an operation that stores it."""
    function = fields.get(row.values, "f")
    if function is None or task.names[frozen(function)] not in (*WRITES, "cas"):
        return False
    return fields.whole_operations or EVENT_TYPES.get(normalize_name(fields.get(row.values, "type"))) == "invoke"
