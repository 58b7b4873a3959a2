"""Jepsen's logs and ``history.txt``: ``INFO  jepsen.util - 3<TAB>:invoke<TAB>:cas<TAB>[1 2]``, also wrapped in JSON.

Other lines are skipped. In this format ``:fail :cas`` means that the operation ran and found another value, and a value such
as ``:timed-out`` replaces the requested one. Failed reads and writes did not happen. Neither did any operation that failed
with an error after its value, which is how newer versions write it.
"""

from __future__ import annotations

import csv
import itertools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from harness.histories.edn import _TOKEN, _Bad, _Incomplete, parse
from harness.histories.events import NEMESIS, Event, FormatError, frozen
from harness.histories.limits import MOST_VALUE_BYTES, VALUE_TOO_LARGE
from harness.histories.pairing import Block
from harness.histories.task import Task

LINE = re.compile(r"(?:^|\s-\s|\s)(\d+|:?nemesis)\s+:(invoke|ok|fail|info)\s+:([\w-]+)(?:[ \t]++(.*\S))?\s*$")
_ROW = re.compile(r'"?(\d+|:?nemesis)(?:\.0+|E\+0+)?"?([;,\t|])"?:(?:invoke|ok|fail|info)\b')
_CELL = re.compile(r'\t"(?=[^\t]*"")[^\t]+"\s*(?:\t|$)|^"')
"""A quoted spreadsheet cell, with inner quotes doubled. Jepsen's own strings have only the outer ones."""
_COLOURS = re.compile(r"\x1b\[[\d;]*m")
_NOT_WHOLE = re.compile(r"(?:jepsen\.util.*|^[^\t]*[\t;,]\"?):(?:invoke|ok|fail|info)\b")
"""A line that should be an operation."""
_HINT = ":hint"
"""Some logs append this to a value. It is not an error."""


def tells(head: str) -> bool:
    """Whether the first lines contain an operation, or at least mention Jepsen."""
    lines = [line for line in head.split("\n") if line.strip()]
    if not lines:
        return False
    if is_json(lines[0]) or any(LINE.search(_plain(line)) for line in lines):
        return True
    return lines[0][0] not in '{[(#;^"' and "jepsen" in head


def _plain(line: str) -> str:
    """The line as Jepsen wrote it, even if a spreadsheet saved it as a table row."""
    row = _ROW.match(line)
    if row is None or (row[2] == "\t" and not _CELL.search(line)):
        return _COLOURS.sub("", line) if "\x1b" in line else line
    return "\t".join([row[1], *next(csv.reader([line], delimiter=row[2]))[1:]])


def is_json(line: str) -> bool:
    return line[:1] == "{" and '"message"' in line and ('"logger_name"' in line or '"level"' in line)


def _message(line: str) -> str:
    try:
        found = msgspec.json.decode(line)
    except msgspec.DecodeError:
        return line
    message: Any = found.get("message") if isinstance(found, dict) else None
    return message if isinstance(message, str) else ""


def events(file: BinaryIO, path: Path | str, notes: list[str]) -> Iterator[Event]:
    """The operations of clients in a log. Raises FormatError for a value that cannot be read."""
    return (event for event in _events(file, Task(path, notes)) if event.process != NEMESIS)


def blocks(file: BinaryIO, task: Task) -> Iterator[Block]:
    found = _events(file, task)
    while some := list(itertools.islice(found, 10_000)):
        yield Block(some)


def _events(file: BinaryIO, task: Task) -> Iterator[Event]:
    for number, raw in enumerate(file, 1):
        text = raw.decode(errors="replace")
        if is_json(text):
            text = _message(text)
        found = LINE.search(_plain(text))
        if found is None:
            if _NOT_WHOLE.search(text):
                if raw.endswith(b"\n"):
                    raise FormatError(
                        task.path, number, "expected process, type, function and value, separated by tabs"
                    )
                task.notes.append(f"line {number}: the last operation is incomplete and was skipped")
            continue
        rest = found[4] or ""
        if len(rest) > MOST_VALUE_BYTES:
            raise FormatError(task.path, number, VALUE_TOO_LARGE)
        for process, type_, f, tokens in _split([found[1], f":{found[2]}", f":{found[3]}", *_TOKEN.findall(rest)]):
            if not process.isdigit():
                yield Event("info", NEMESIS, f, None, number)
                continue
            try:
                value, end = parse(tokens, 0) if tokens else (None, 0)
            except (_Bad, _Incomplete):
                if raw.endswith(b"\n"):
                    raise FormatError(task.path, number, f"cannot read the value {rest[:200]!r}") from None
                task.notes.append(f"line {number}: the last operation is incomplete and was skipped")
                continue
            error = type_ == "fail" and end < len(tokens) and tokens[end] != _HINT
            yield Event(type_, int(process), task.names[f], frozen(value), number, error=error)


def _split(tokens: list[str]) -> Iterator[tuple[str, str, str, list[str]]]:
    """(process, type, function, remaining tokens) of each event on a line; concurrent writers can put several on one."""
    starts, depth = [0], 0
    for at in range(3, len(tokens) - 2):
        depth += (tokens[at] in ("[", "(", "{", "#{")) - (tokens[at] in ("]", ")", "}"))
        if not depth and tokens[at + 1] in _TYPES and tokens[at + 2][0] == ":" and _PROCESS.fullmatch(tokens[at]):
            starts.append(at)
    for start, end in itertools.pairwise([*starts, len(tokens)]):
        yield tokens[start], tokens[start + 1][1:], tokens[start + 2][1:], tokens[start + 3 : end]


_TYPES = (":invoke", ":ok", ":fail", ":info")
_PROCESS = re.compile(r"\d+|:?nemesis")
