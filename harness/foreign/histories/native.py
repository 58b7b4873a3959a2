"""JSON histories. The native format has one ``NativeEvent`` per line; ``schema()`` returns its JSON schema.

Such files take a fast path (``json_lines``). Any other JSON, such as an array or one object per whole operation, is
parsed by ``json_records`` and interpreted by ``records``.
"""

import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from harness.foreign.histories import json_lines, records
from harness.foreign.histories.events import (
    Event,
)
from harness.foreign.histories.json_records import parse_records
from harness.foreign.histories.pairing import Block, client_events_of
from harness.foreign.histories.task import ReadTask, read_all


class NativeEvent(msgspec.Struct, omit_defaults=True):
    """One event of a history: an invocation, or its completion."""

    type: Literal["invoke", "ok", "fail", "info"]
    """fail: definitely did not happen; info: may have happened, or may happen later."""
    process: int | str
    """The client, which has at most one operation in flight. Events of ``nemesis`` are not operations."""
    f: str
    """A function of the model: read, write, cas, delete, append, …"""
    key: Any = None
    value: Any = None
    """Invocation: the value to write, or [expected, new] for a cas.

    Completion: the value read, or the invocation's value.
    """
    index: int | None = None
    time_ns: int | None = None
    """When the request was first sent (invocation) or the reply was read (completion).

    If absent, line order is used.
    """
    intended_ns: int | None = None
    """When the operation was scheduled."""
    error: str | None = None
    node: int | str | None = None
    """The node that answered."""
    applied: bool | None = None
    """Whether a completed cas swapped.

    A cas that found another value is ``ok``, with ``applied: false`` and ``seen``.
    """
    seen: Any = msgspec.UNSET
    """The value that a failed cas found, or the length of the list after an append."""
    model: str | None = None
    """In the first event of an export: the model that the run was checked against."""
    level: str | None = None
    """In the first event of an export: the consistency or isolation level."""
    final_reads_ns: int | None = None
    """In the first event of an export: when the run's final reads began."""
    init: Any = None
    """In the first event of an export: the model's ``--init``."""


def schema() -> dict[str, Any]:
    return msgspec.json.schema(NativeEvent)


def events(file: BinaryIO, path: Path | str, notes: list[str], key_field: str | None = None) -> Iterator[Event]:
    """The client events of a JSON file. ``key_field``: the field that holds the key, if any."""
    return client_events_of(read_all(blocks, file, ReadTask(path, notes, key_field=key_field)))


CHUNK_BYTES = 1 << 18
"""The chunk size in bytes, small enough for a chunk's events to stay in the CPU cache."""
SAMPLE_LINES = 100
"""How many lines are inspected to infer the field names."""


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    """The events in a JSON file.

    A truncated last line is skipped with a note; any other bad line raises FormatError.
    """
    head = b"".join(itertools.islice(file, SAMPLE_LINES))
    chunks = itertools.chain([head], _chunks(file))
    fields = None if task.general_reader else json_lines.event_fields(head, task)
    if fields is None:
        yield from records.blocks(parse_records(chunks, task), task)
    else:
        yield from json_lines.blocks(chunks, head, fields, task)


def _chunks(file: BinaryIO) -> Iterator[bytes]:
    """The rest of the file, in chunks of complete lines."""
    while piece := file.read(CHUNK_BYTES):
        yield piece + file.readline()
