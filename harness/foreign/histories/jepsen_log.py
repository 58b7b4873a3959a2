"""Jepsen's logs and ``history.txt``: ``INFO  jepsen.util - 3<TAB>:invoke<TAB>:cas<TAB>[1 2]``, also wrapped in JSON.

Other lines are skipped. In this format ``:fail :cas`` means that the operation ran and found another value, and a
completion may have a keyword such as ``:timed-out`` in place of its value. Failed reads and writes did not happen. Nor
did any failed operation with an error message after its value, as newer Jepsen versions write it.
"""

import csv
import itertools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from harness.foreign.histories.edn import TOKEN, Incomplete, ParseError, parse
from harness.foreign.histories.events import NEMESIS, Event, frozen
from harness.foreign.histories.limits import MAX_VALUE_BYTES, VALUE_TOO_LARGE
from harness.foreign.histories.pairing import Block, client_events_of, in_blocks
from harness.foreign.histories.task import ReadTask
from harness.text.ansi import without_ansi

LINE = re.compile(r"(?:^|\s-\s|\s)(\d+|:?nemesis)\s+:(invoke|ok|fail|info)\s+:([\w-]+)(?:[ \t]++(.*\S))?\s*$")
"""An event: its process, type, function and the rest of the line."""
_ROW = re.compile(r'"?(\d+|:?nemesis)(?:\.0+|E\+0+)?"?([;,\t|])"?:(?:invoke|ok|fail|info)\b')
"""The start of an event that a spreadsheet has saved: its process and the separator."""
_TYPES = (":invoke", ":ok", ":fail", ":info")
_PROCESS = re.compile(r"\d+|:?nemesis")
_CELL = re.compile(r'\t"(?=[^\t]*"")[^\t]+"\s*(?:\t|$)|^"')
"""A quoted spreadsheet cell, with inner quotes doubled. Strings that Jepsen wrote have no doubled quotes."""
_LOOKS_LIKE_OPERATION = re.compile(r"(?:jepsen\.util.*|^[^\t]*[\t;,]\"?):(?:invoke|ok|fail|info)\b")
_HINT = ":hint"
"""Some logs append this to a value. It is not an error."""


def matches(head: str) -> bool:
    """Whether the first lines contain an operation, or at least mention Jepsen."""
    lines = [line for line in head.split("\n") if line.strip()]
    if not lines:
        return False
    if is_json(lines[0]) or any(LINE.search(_original_line(line)) for line in lines):
        return True
    looks_like_data = lines[0][0] in '{[(#;^"'
    return "jepsen" in head and not looks_like_data


def _original_line(line: str) -> str:
    """The line as Jepsen wrote it, even if a spreadsheet saved it as a table row."""
    row = _ROW.match(line)
    if row is not None:
        process, separator = row.groups()
        if separator != "\t" or _CELL.search(line):
            _, *cells = next(csv.reader([line], delimiter=separator))
            return "\t".join([process, *cells])
    return without_ansi(line)


def is_json(line: str) -> bool:
    return line[:1] == "{" and '"message"' in line and ('"logger_name"' in line or '"level"' in line)


def _message(line: str) -> str:
    try:
        decoded = msgspec.json.decode(line)
    except msgspec.DecodeError:
        return line
    message: Any = decoded.get("message") if isinstance(decoded, dict) else None
    return message if isinstance(message, str) else ""


def events(file: BinaryIO, path: Path | str, notes: list[str]) -> Iterator[Event]:
    """The client events of a log. Raises FormatError for a value that cannot be read."""
    return client_events_of(blocks(file, ReadTask(path, notes)))


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    return in_blocks(_events(file, task))


def _events(file: BinaryIO, task: ReadTask) -> Iterator[Event]:
    for number, raw in enumerate(file, 1):
        text = raw.decode(errors="replace")
        if is_json(text):
            text = _message(text)
        match = LINE.search(_original_line(text))
        if match is None:
            if _LOOKS_LIKE_OPERATION.search(text):
                task.skip_if_last_line(raw, number, "expected process, type, function and value, separated by tabs")
            continue
        first_process, first_type, first_f, rest = match.groups(default="")
        if len(rest) > MAX_VALUE_BYTES:
            raise task.error(number, VALUE_TOO_LARGE)
        words = [first_process, f":{first_type}", f":{first_f}", *TOKEN.findall(rest)]
        for process, type_, f, tokens in _split_events(words):
            if not process.isdigit():
                yield Event("info", NEMESIS, f, None, number)
                continue
            try:
                value, end = parse(tokens, 0) if tokens else (None, 0)
            except ParseError, Incomplete:
                task.skip_if_last_line(raw, number, f"cannot read the value {rest[:200]!r}")
                continue
            error = type_ == "fail" and end < len(tokens) and tokens[end] != _HINT
            yield Event(type_, int(process), task.names[f], frozen(value), number, error=error)


def _split_events(tokens: list[str]) -> Iterator[tuple[str, str, str, list[str]]]:
    """(process, type, function, remaining tokens) of each event on a line.

    Concurrent writers can put several on one.
    """
    starts = [0]
    depth = 0
    for at in range(3, len(tokens) - 2):
        if tokens[at] in ("[", "(", "{", "#{"):
            depth += 1
        elif tokens[at] in ("]", ")", "}"):
            depth -= 1
        elif depth == 0 and _begins_event(*tokens[at : at + 3]):
            starts.append(at)
    for start, end in itertools.pairwise([*starts, len(tokens)]):
        process, type_, f = tokens[start : start + 3]
        yield process, type_.removeprefix(":"), f.removeprefix(":"), tokens[start + 3 : end]


def _begins_event(process: str, type_: str, f: str) -> bool:
    return type_ in _TYPES and f.startswith(":") and _PROCESS.fullmatch(process) is not None
