"""The ``history.edn`` of Jepsen and Knossos.

It has one map per event, either one per line or all in a vector, list or map field.

Field names may be keywords or strings. A transaction ``[[f key value] …]`` needs no ``:f``. One-line maps take a fast
path (``edn_lines``). From the first map that does not fit it, the full parser (``edn``) reads the rest of the file.
Maps with other fields than Jepsen's are treated as records of a custom format (``records``).
"""

import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO

from harness.checkers.linearizability.models.fields import without_colon
from harness.foreign.histories import edn, records
from harness.foreign.histories.edn_events import (
    check_empty_reads,
    check_other_fields_in,
    is_event,
    key_keyword,
    to_event,
)
from harness.foreign.histories.edn_lines import LineReader
from harness.foreign.histories.pairing import Block, in_blocks
from harness.foreign.histories.task import ReadTask, read_all

CHUNK_BYTES = 1 << 18
"""The chunk size in bytes. It is small, because one irregular line sends its whole chunk to a slower parser."""


def read_blocks(file: BinaryIO, path: Path | str, notes: list[str], *, key_field: str | None = None) -> Iterator[Block]:
    return read_all(blocks, file, ReadTask(path, notes, key_field=key_field))


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    return check_empty_reads(_parse(file, task), task)


def _parse(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    chunk = file.read(CHUNK_BYTES)
    chunk += file.readline()
    line = 1
    needs_errors = task.fails == "differed"  # the fast paths skip :error, which then says that a cas did not run
    reader = None if task.fields or task.general_reader or needs_errors else LineReader.of(chunk, task)
    while reader is not None and chunk:
        check_other_fields_in(chunk, task)
        block, rest = reader.read(chunk, line)
        yield block
        line += chunk.count(b"\n", 0, len(chunk) - len(rest))
        if rest:
            chunk = rest
            break
        chunk = file.read(CHUNK_BYTES)
        chunk += file.readline()
    if chunk:
        yield from _parse_fully(file, chunk, line, task)


def _parse_fully(file: BinaryIO, chunk: bytes, line: int, task: ReadTask) -> Iterator[Block]:
    """Read the rest of the file, starting with ``chunk``, with the full EDN parser."""
    maps = _operations(edn.forms(file, task.path, task.notes, carry=chunk, line=line))
    first = next(maps, None)
    if first is None:
        return
    first_map, first_line = first
    if ":valid?" in first_map and ":type" not in first_map:
        what = f"these are the results of a test (valid? {first_map[':valid?']}), not a history"
        raise task.error(first_line, f"{what}; pass the test's history.edn")
    maps = itertools.chain([first], maps)
    if task.fields or task.general_reader or not is_event(first_map):
        yield from records.blocks(((_without_colons(form), at) for form, at in maps), task)
    else:
        key = key_keyword(task)
        events = (to_event(form, at, index, key, task) for index, (form, at) in enumerate(maps))
        yield from in_blocks(filter(None, events))


def _without_colons(form: dict[str, Any]) -> dict[str, Any]:
    return {
        without_colon(name): value.removeprefix(":") if isinstance(value, str) else value
        for name, value in form.items()
    }


def _operations(forms: Iterator[tuple[dict[Any, Any], int]]) -> Iterator[tuple[dict[str, Any], int]]:
    """The operation maps, also inside ``{:history […]}``, with keywords as field names."""
    for form, line in forms:
        if ":type" in form:
            yield form, line
            continue
        operations = _nested_operations(form)
        if operations is None:
            yield {_as_keyword(str(name)): value for name, value in form.items()}, line
            continue
        for operation in operations:
            yield {_as_keyword(name): value for name, value in operation.items() if type(name) is str}, line


def _as_keyword(name: str) -> str:
    return name if name.startswith(":") else f":{name}"


def _nested_operations(form: dict[Any, Any]) -> list[dict[Any, Any]] | None:
    """The operations in one of the map's fields, if any."""
    for name, value in form.items():
        if not isinstance(value, tuple):
            continue
        if not value and name in (":history", "history"):
            return []
        try:
            maps = [dict(item) for item in value]  # frozen maps are tuples of pairs
        except TypeError, ValueError:
            continue
        if maps and all(":type" in fields or "type" in fields for fields in maps):
            return maps
    return None
