"""Find the records in a JSON text of any layout, for the general reader (``records``).

They may be on lines of their own, span lines, or be wrapped in arrays and maps. Python's notation is accepted too.
"""

import ast
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

from harness.foreign.histories.events import (
    decode_utf8,
)
from harness.foreign.histories.fields import ROLE_BY_NAME, without_unit
from harness.foreign.histories.numerals import float_or_text
from harness.foreign.histories.record_times import Row
from harness.foreign.histories.task import ReadTask

EXAMPLE = '{"type": "invoke", "process": 0, "f": "read", "key": "x", "value": null, "time_ns": 12}'
PYTHON_LITERAL = re.compile(r"[\s\[]*\{\s*'[^'\n]*'\s*:")
"""The start of a record that Python printed, with single-quoted names."""
_NEXT_VALUE = re.compile(r"(?:[\s,\[\]]|//[^\n]*|#[^\n]*)*+(?=.)")
"""Matches up to the next object, if there is one: separators and comment lines."""
_HISTORY_FIELDS = ("history", "operations", "ops", "events")


def parse_records(pieces: Iterable[bytes], task: ReadTask) -> Iterator[Row]:
    """Every record in a JSON text: one per line, in arrays, in a map with an array, or spread over several lines."""
    text = decode_utf8(b"".join(pieces), task.path)
    parse = _python_values if PYTHON_LITERAL.match(text) else json_values
    for value, line in parse(text, task):
        if not isinstance(value, dict):
            raise task.error(
                line, f"expected an object such as {EXAMPLE}, found {json.dumps(value, default=repr)[:60]}"
            )
        for record in _nested_records(value):
            yield record, line


def json_values(text: str, task: ReadTask) -> Iterator[tuple[Any, int]]:
    """Yield each value with its first line. The brackets of top-level arrays are skipped like separators."""
    decoder = json.JSONDecoder(parse_float=float_or_text)
    start = end = 0  # of the latest value
    line = 1
    while between := _NEXT_VALUE.match(text, end):
        line += text.count("\n", start, between.end())
        start = between.end()
        try:
            value, end = decoder.raw_decode(text, start)
        except json.JSONDecodeError as error:
            if error.pos >= len(text.rstrip()) or error.msg.startswith("Unterminated string"):
                task.notes.append(f"line {line}: the last operation is incomplete and was skipped")
                return
            bad = line + text.count("\n", start, error.pos)
            raise task.error(bad, f"{error.msg}; expected an object such as {EXAMPLE}") from None
        yield value, line


def _python_values(text: str, task: ReadTask) -> Iterator[tuple[Any, int]]:
    """Records as Python prints them, one a line or all in a list."""
    literals = [text] if text.lstrip().startswith("[") else text.split("\n")
    for line, literal in enumerate(literals, 1):
        if not literal.strip():
            continue
        try:
            value = ast.literal_eval(literal.strip().rstrip(","))
        except (ValueError, SyntaxError, MemoryError, RecursionError) as error:
            bad = line + (getattr(error, "lineno", None) or 1) - 1
            what = "expected a Python literal with plain values; write the records with json.dumps instead"
            raise task.error(bad, what) from None
        listed = value if isinstance(value, list) else [value]
        yield from ((record, line) for record in listed)


def _nested_records(outer: dict[str, Any]) -> list[dict[str, Any]]:
    """The records that a map wraps, or else the map itself. These are wrappers::

    {"history": [RECORD, …]}
    {"client": 1, "ops": [RECORD, …]}
    {"alice": [RECORD, …], "bob": [RECORD, …]}
    {"test": {"history": [RECORD, …]}}
    """
    if "type" in outer:
        return [outer]  # an event
    lists = {name: value for name, value in outer.items() if isinstance(value, list) and _is_record_list(name, value)}
    if _is_operation(outer, lists.values()):
        return [outer]
    if not lists:
        return _records_in_inner_maps(outer)
    history_field = next((name for name in lists if name in _HISTORY_FIELDS), None)
    layouts = {frozenset(value[0]) for value in lists.values() if value}
    if history_field is None and len(lists) > 1 and len(layouts) == 1:
        # One list per client, under the client's name.
        return [{"client": name, **record} for name, value in lists.items() for record in value]
    client = {name: value for name, value in outer.items() if _suggests_role([name], "process")}
    if not client and "id" in outer:
        client = {"client": outer["id"]}
    history = lists[history_field or next(iter(lists))]
    return [client | record for item in history for record in _nested_records(item)]


def _is_operation(outer: dict[str, Any], lists: Iterable[list[dict[str, Any]]]) -> bool:
    """A map with a start or an end is one operation, unless the records in its lists have times of their own."""
    if not _suggests_role(outer, "call", "ret"):
        return False
    inner_names = {name for records in lists if records for name in records[0]}
    inner_names.discard("t")  # in the step of a transaction, that is the type and not the time
    return not _suggests_role(inner_names, "call", "ret", "time")


def _records_in_inner_maps(outer: dict[str, Any]) -> list[dict[str, Any]]:
    """Like ``_nested_records``, for a map without lists: the records of the first inner map that wraps any."""
    maps = {name: value for name, value in outer.items() if isinstance(value, dict)}
    for name, inner in maps.items():
        if name in _HISTORY_FIELDS:
            return _nested_records(inner)
    if _suggests_role(outer, "f"):
        return [outer]  # it has a function, so it is an operation
    for inner in maps.values():
        nested = _nested_records(inner)
        if nested != [inner]:
            return nested
    return [outer]


def _suggests_role(names: Iterable[str], *roles: str) -> bool:
    """Whether any of the field names usually has one of these roles (see ``fields.ROLES``)."""
    return any(ROLE_BY_NAME.get(without_unit(name)[0]) in roles for name in names)


def _is_record_list(name: str, value: list[Any]) -> bool:
    if value:
        return all(isinstance(record, dict) for record in value)
    return name in _HISTORY_FIELDS
