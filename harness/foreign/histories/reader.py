"""Read a history of any format: detect the format, pair the events, and read again if their order is in doubt."""

import itertools
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Literal, NamedTuple

from harness.checkers.linearizability.history import History
from harness.foreign.histories.anonymous import drop_anonymous_events
from harness.foreign.histories.completions import with_invocations
from harness.foreign.histories.events import (
    IGNORED,
    NEMESIS,
    Event,
    Fails,
    FormatError,
    FunctionNames,
    LiteralNames,
    NeedsGeneralReader,
    Nothing,
)
from harness.foreign.histories.keys import first_events, values_have_keys
from harness.foreign.histories.limits import report_exhaustion
from harness.foreign.histories.order import Order, OrderTracker, choose_order, rival_order
from harness.foreign.histories.outcomes import BY_SPECIFICITY, DATA
from harness.foreign.histories.pairing import Block, Clock, Reading, pair_blocks
from harness.foreign.histories.registry import FORMATS as READERS
from harness.foreign.histories.source import HistorySource
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.text_file import Part

Format = Literal["auto", "native", "edn", "jepsen-log", "table", "log", "etcd-report"]
FORMATS = tuple(READERS)


_PAGE = re.compile(r"\s*<(!doctype|html|svg|\?xml)", re.IGNORECASE)
_YAML = re.compile(r"\s*(---\s+)?(\w+:\s*\n\s*)?-\s+(\{\s*)?[\w\"']+:\s")
_FROM_YAML = "python3 -c 'import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin)))' < ITS.yaml > ITS.json"


def detect_format(part: Part) -> Format:
    head = part.head.decode(errors="replace")
    if not head.strip():
        raise FormatError(part.name, 1, f"the file is empty; expected a history ({', '.join(FORMATS)})")
    for name, reader in READERS.items():
        if reader.tells(head):
            return name  # type: ignore[return-value]
    numbered_lines = enumerate(head.split("\n"), 1 + part.blank_lines)
    number, line = next((number, line) for number, line in numbered_lines if line.strip())
    if _PAGE.match(head):
        what = (
            "this is a visualization, not a history; pass the file that it was made from (client-*/operations.json "
            "of etcd's robustness tests, history.edn of Jepsen)"
        )
        raise FormatError(part.name, number, what)
    if _YAML.match(head):
        raise FormatError(part.name, number, f"this is YAML, which is not supported; convert it to JSON: {_FROM_YAML}")
    what = f"expected a history ({', '.join(FORMATS)}), found {line.strip()[:60]!r}"
    if max(map(line.count, ",;\t")) >= 2:
        what += "; if it is a table, name its columns in a first line, such as client,op,key,value,start,end"
    raise FormatError(part.name, number, what)


def read_history(
    path: Path | str,
    *,
    format: Format = "auto",
    key_field: str | None = None,
    fails: Fails | None = None,
    nothing: Nothing = "strict",
    fields: Mapping[str, str] | None = None,
    names: Mapping[str, str] | None = None,
    order: Order = "auto",
    encoding: str | None = None,
) -> History:
    """The operations in a file, a folder of Jepsen's store, or an archive. Raises FormatError or OSError.

    ``key_field``: the field with the key, or ``value`` for ``[key value]``; by default ``key`` if it exists. ``fails``:
    the meaning of a failed compare-and-set; by default the format's. ``fields`` (role -> field) and ``names`` (function
    in the file -> function of the model) supply what cannot be inferred. ``order``: which of time, index and lines wins
    if they disagree.
    """
    given = ReadOptions(
        format, key_field, fails, nothing, fields=dict(fields or {}), names=dict(names or {}), order=order
    )
    with report_exhaustion(path), HistorySource(Path(path), encoding) as stored:
        return Stream(stored, given).history()


class ReadOptions(NamedTuple):
    """The user's options, which ``read_history`` describes."""

    format: Format
    key_field: str | None
    fails: Fails | None
    nothing: Nothing
    fields: dict[str, str]
    names: dict[str, str]
    order: Order
    literal: bool = False
    """Keep functions and results as they are written; see ``own_models``."""


KEYS_IN_VALUES = "every value is read as [key value], as in Jepsen's independent tests (override with --key-field)"


class Stream:
    """A stored history's events, which can be read repeatedly, and the history built from them.

    The first pass assumes the common case, and pairs events as they are read. The file is read again if a fast path
    gives up (``NeedsGeneralReader``), or if the events must be sorted. ``task`` holds what the latest pass found out.
    """

    def __init__(self, stored: HistorySource, given: ReadOptions) -> None:
        if given.format == "auto":
            given = given._replace(format=detect_format(stored.parts[0]))
        if given.fields and given.format in ("jepsen-log", "etcd-report"):
            raise FormatError(
                stored.name, 1, f"--fields does not apply to the format {given.format}: its fields are fixed"
            )
        for part in stored.parts:
            part.expect_limits(bracketed=given.format in ("native", "edn", "etcd-report"))
        self.stored = stored
        self.given = given
        self.format = READERS[given.format]
        self.key_in_value = given.key_field == "value"
        """Whether each value is ``[key value]``. The first events may also show that."""
        self.general_reader = False
        """Whether a fast path has given up, so that further passes must use ``records``."""
        self.rival_order: Order | None = None
        """If the timestamps and the indexes contradict each other, and the user has not chosen: the one not used."""
        self.task = self.new_task()

    def new_task(self) -> ReadTask:
        given = self.given
        field = None if given.key_field == "value" else given.key_field
        task = ReadTask(
            self.stored.name,
            notes=[],
            names=LiteralNames(given.names) if given.literal else FunctionNames(given.names),
            fields=given.fields,
            key_field=field,
            fails=given.fails,
        )
        task.general_reader = self.general_reader
        return task

    def blocks(self) -> Iterator[Block]:
        """Start a new pass over the file. This replaces ``task``."""
        self.task = task = self.new_task()
        parts = (self.format.blocks(part.open(), task) for part in self.stored.parts)
        blocks: Iterator[Block] = itertools.chain.from_iterable(parts)
        if self.format.joint_blocks:
            blocks = self.format.joint_blocks(((part.name, part.open()) for part in self.stored.parts), task)
        if IGNORED in self.given.names.values():
            blocks = map(_without_ignored, blocks)
        return drop_anonymous_events(with_invocations(blocks, task), task, strict=not self.format.jepsen)

    def history(self) -> History:
        """Read and pair all events. Raises FormatError."""
        try:
            history = self._read_and_pair()
        except NeedsGeneralReader:
            self.general_reader = True
            history = self._read_and_pair()
        unused = self._unused_function_names()
        if unused:
            history.notes.append(f"--names had no effect for {', '.join(unused)}: no operation has that function")
        return history

    def _functions_in_file(self) -> set[str]:
        """As they are written. ``task.names`` caches every name that the reader has looked up."""
        return {str(name).removeprefix(":") for name in self.task.names}

    def _unused_function_names(self) -> list[str]:
        """The functions in ``--names`` that the file lacks. That option also defines status words; skip those."""
        in_file = self._functions_in_file()
        functions = [name for name, meaning in self.task.names.own.items() if meaning not in (*BY_SPECIFICITY, DATA)]
        return [name for name in functions if name not in in_file]

    def _read_and_pair(self) -> History:
        first, blocks = peek(self.blocks())
        given = self.given
        only_faults = all(event.process == NEMESIS for event in first)
        may_have_skipped_lines = bool(self.task.notes) or given.format == "jepsen-log"
        if only_faults and may_have_skipped_lines:  # more likely a misread file than an empty history
            raise self.task.error(1, f"found no operation of a client (read as {given.format})")
        has_keys = given.key_field is None and values_have_keys(first)
        self.key_in_value = self.key_in_value or has_keys
        if given.order == "auto":
            clock, history = self._pair_or_sort(blocks)
        else:
            clock, history = self.in_order(wrong=None)
        if has_keys:
            self.task.note(KEYS_IN_VALUES)
        self.expect_keys(history)
        history.notes = self.task.notes + history.notes
        history.times_are_ns = clock == "time" and self.task.in_ns
        if any(name.lower() == "broadcast" for name in self._functions_in_file()):
            history.told_model = "stale-set"  # Maelstrom's broadcast workload allows stale reads
        return history

    def _pair_or_sort(self, blocks: Iterator[Block]) -> tuple[Clock, History]:
        """Pair the events in the order of the lines. If that order turns out to be wrong, start again and sort."""
        clock = self.task.clock
        tracker = OrderTracker()
        if clock == "place":  # otherwise the times order the operations anyway
            blocks = tracker.watch(blocks)
        try:
            history = self.paired(blocks, clock)
        except FormatError as error:  # perhaps a completion was written before its invocation
            return self.in_order(error)
        if tracker.contradicts:
            if not tracker.line_order_wins:
                return self.in_order(wrong=None)
            self.task.note(tracker.line_order_note())
            self.rival_order = "index" if tracker.times.ascends else "time"
        return clock, history

    def paired(self, blocks: Iterable[Block], clock: Clock) -> History:
        """Pair the events, ordered by their "time" or by their "place" in the blocks."""
        reading = Reading(
            self.task.path,
            fails=self.given.fails or self.format.fails,
            nothing=self.given.nothing,
            clock=clock,
            key_in_value=self.key_in_value,
            completed_value=self.format.jepsen,
            regular=self.given.format in ("native", "log") and not self.general_reader,
        )
        return pair_blocks(blocks, reading)

    def in_order(self, wrong: FormatError | None) -> tuple[Clock, History]:
        """Reread the file and sort its events.

        ``wrong``, the first read's error, is raised again if sorting does not help.
        """
        tracker = OrderTracker()
        events = [event for block in tracker.watch(self.blocks()) for event in block.numbered_events()]
        if wrong is not None and not tracker.contradicts:
            raise wrong
        if self.given.order == "auto":
            self.rival_order = rival_order(events, tracker)
        clock, events = choose_order(events, tracker, self.given.order, self.task.notes)
        try:
            return clock, self.paired([Block(events)], clock)
        except FormatError as error:
            raise wrong or error from None

    def expect_keys(self, history: History) -> None:
        """Refuse a --key-field that no operation has.

        Operations on many keys, checked as one key, are almost never legal.
        """
        field = self.given.key_field
        every = (*history.ops, *history.failed)
        if not field or field == "value":
            return
        if every and all(op.key is None for op in every):
            what = f"no operation has a field {field!r} that could hold its key (read as {self.given.format})"
            raise self.task.error(1, what)


def peek(blocks: Iterator[Block]) -> tuple[list[Event], Iterator[Block]]:
    """The first events, and an iterator that still yields all blocks."""
    taken: list[Block] = []

    def events() -> Iterator[Event]:
        for block in blocks:
            taken.append(block)
            yield from block.events

    first = first_events(events())
    return first, itertools.chain(taken, blocks)


def _without_ignored(block: Block) -> Block:
    return Block([event for event in block.numbered_events() if event.f != IGNORED])
