"""Pair invocations with their completions to form operations. This is the same for every format."""

import itertools
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Literal, NamedTuple

from harness.checkers.linearizability.history import NEVER, UNKNOWN, FrozenMap, History, Op, show_value
from harness.checkers.linearizability.models.fields import is_map
from harness.foreign.histories.answers import apply_completion
from harness.foreign.histories.events import (
    KNOWN_FUNCTIONS,
    MAX_NOTES,
    NEMESIS,
    Event,
    Fails,
    FormatError,
    Nothing,
    is_literal,
)
from harness.foreign.histories.faults import Faults

Clock = Literal["place", "time"]
"""Events are ordered by their position in the file (``place``) or their time."""
NAMED_LOCKS = "the value of an acquire or release is taken as the lock's name; each lock is checked separately"
LOCKS = frozenset({"acquire", "renew", "release"})


class Block(NamedTuple):
    """Consecutive events of a file. Readers yield blocks, so that later steps can loop over many events at once."""

    events: list[Event]
    line: int = 0
    """The line number of the first event, if events are on consecutive lines.

    It is 0 if each event stores its own line number.
    """

    def numbered_events(self) -> list[Event]:
        """Store the line number in each event, and return the events. Call it before you filter or reorder them."""
        if self.line:
            for line, event in enumerate(self.events, self.line):
                event.line = line
        return self.events


def in_blocks(events: Iterable[Event]) -> Iterator[Block]:
    events = iter(events)
    while batch := list(itertools.islice(events, 10_000)):
        yield Block(batch)


def client_events_of(blocks: Iterable[Block]) -> Iterator[Event]:
    return (event for block in blocks for event in block.numbered_events() if event.process != NEMESIS)


class Reading(NamedTuple):
    """How to interpret events."""

    path: Path | str
    fails: Fails
    nothing: Nothing = "strict"
    clock: Clock = "place"
    key_in_value: bool = False
    """Values are ``[key value]``."""
    completed_value: bool = False
    """A completion's value overrides the invocation's, as in Jepsen."""
    locks_by_name: bool = True
    """The value of an acquire or release names the lock."""
    regular: bool = False
    """The events come from the fast path for JSON (see ``NeedsGeneralReader``)."""


class Pairing:
    """Builds a history from events. Each client's events must be fed in the order in which they happened.

    An operation stays pending if it never completes, or if its client first invokes another. An ``info`` may still be
    followed by a real completion. Raises FormatError for a completion without an invocation, and for missing or
    decreasing times.
    """

    def __init__(self, reading: Reading) -> None:
        self.reading = reading
        self.history = History(ops=[], failed=[], times_are_ns=reading.clock == "time")
        self.faults = Faults()
        self._in_flight: dict[Any, Op] = {}
        """Process -> the operation that it has invoked and not completed."""
        self._indeterminate: dict[Any, Op] = {}
        """Process -> its last operation with an unknown outcome, which a late completion may still decide."""
        self._events_fed = 0
        self._named_locks = False
        self._block = Block([])
        """The block being fed, for the line numbers in messages."""

    def feed(self, block: Block) -> None:
        """Add the events to the history. An invocation adds a pending operation, and its completion fills it in.

        This loop runs once per event, so invocations and successful reads and writes are handled inline.
        If values are ``[key value]``, it removes the key from the values of completions.
        """
        self._block = block
        key_in_value = self.reading.key_in_value
        in_flight = self._in_flight
        ops = self.history.ops
        positions = range(self._events_fed, self._events_fed + len(block.events))
        for event, at, position in zip(block.events, self._times(block.events), positions, strict=True):
            process = event.process
            if event.type == "invoke":
                if process in in_flight:
                    self.note(event, f"client {process} invokes while an operation is in flight")
                f = event.f
                key = event.key
                value = event.value
                if key_in_value:
                    key, value = value if isinstance(value, tuple) and len(value) == 2 else self._split(event)
                if f == "read" and not isinstance(value, tuple):
                    value = None  # a placeholder, since a read of one key has no argument
                elif f in LOCKS:
                    key, value = self._split_lock_name(key, value)
                op = in_flight[process] = Op(position, process, f, key, value, UNKNOWN, at, NEVER)
                ops.append(op)
                continue
            invoked = in_flight.pop(process, None)
            if invoked is None or event.type != "ok" or invoked.f != event.f or at < invoked.call:
                self._handle_other_completion(event, invoked, at)
                continue
            invoked.ret = at
            value = event.value
            if key_in_value:
                if not isinstance(value, tuple) or len(value) != 2:
                    self._store_keyed_result(invoked, event)
                    continue
                _, value = value
                event.value = value
            if invoked.f == "read" and value is not None:
                invoked.result = value
            elif invoked.f == "write" and value == invoked.value:
                invoked.result = None
            else:
                self._store_result(invoked, event)
        self._events_fed = positions.stop

    def _times(self, events: list[Event]) -> Iterable[int]:
        if self.reading.clock == "place":
            return range(self._events_fed, self._events_fed + len(events))
        times = [event.time for event in events]
        if None in times:
            what = "this line has no time_ns, but earlier lines do; give it in all lines or in none"
            raise self.error(events[times.index(None)], what)
        return times  # type: ignore[return-value]

    def _handle_other_completion(self, event: Event, invoked: Op | None, at: int) -> None:
        """Handle any completion other than a plain ``ok`` of the operation in flight."""
        process = event.process
        type_ = event.type
        if process == NEMESIS:
            if invoked is not None:
                self._in_flight[process] = invoked
            self.faults.add(event, at)
            return
        invoked = invoked or self._late_completion(event, self._indeterminate.pop(process, None))
        if invoked is None:
            return
        if invoked.f != event.f:
            raise self.error(event, f"client {process} completes {event.f}, but it had invoked {invoked.f}")
        if type_ == "info" or (type_ == "fail" and self.reading.fails == "unknown"):
            self._indeterminate[process] = invoked
            return
        if at < invoked.call:
            raise self.error(event, f"client {process} completes {event.f} at {at}, before it began at {invoked.call}")
        if type_ != "ok":
            self._store_failure(invoked, event, at)
            return
        invoked.ret = at
        if self.reading.key_in_value:
            self._store_keyed_result(invoked, event)
        else:
            self._store_result(invoked, event)

    def _store_failure(self, invoked: Op, event: Event, at: int) -> None:
        """A ``fail`` means that the operation had no effect. In some formats it also means that a cas ran."""
        ran = self.reading.fails == "differed" and not event.error and event.f != "read"
        has_keyword = isinstance(event.value, str) and event.value.startswith(":")  # such as :timed-out
        if ran and has_keyword and event.value != invoked.value:
            self.note(event, f"{event.f} failed with {event.value}; it counts as unknown")
            return
        invoked.ret = at
        if ran and event.f == "cas":
            invoked.result = (False, event.seen)  # (whether it swapped, the value found)
        else:
            self.history.failed.append(invoked)

    def _store_result(self, op: Op, event: Event) -> None:
        reading = self.reading
        mismatch = apply_completion(
            op, event, reading.nothing, reading.completed_value, lambda text: self.note(event, text), reading.regular
        )
        if mismatch:
            raise self.error(event, f"the reply does not match the request: {mismatch}")

    def _store_keyed_result(self, op: Op, event: Event) -> None:
        if event.value is not None or event.f == "read":
            is_list = isinstance(event.value, tuple)
            if event.f == "read" and is_list and len(event.value) != 2:
                self.note(event, "the reply has no key, so all of it is taken as the value read")
            elif not is_literal(event.f) or (is_list and len(event.value) == 2):
                _, event.value = self._split(event)
        self._store_result(op, event)

    def _late_completion(self, event: Event, last_info: Op | None) -> Op | None:
        """A completion whose client has nothing in flight belongs to that client's last info operation."""
        if last_info is not None and last_info.f == event.f:
            if event.type != "info":
                what = f"{event.f} of client {event.process} completes after it was already recorded as info"
                self.note(event, f"{what} (indeterminate)")
            return last_info
        if event.type == "info":
            if isinstance(event.process, int):
                self.note(event, f"{event.f} of {event.process} completes without an invocation and was skipped")
            return None
        what = f"{event.type} {event.f} of client {event.process}, which has no operation in flight"
        if event.f not in KNOWN_FUNCTIONS:
            what += f"; if {event.f} is not an operation, skip it: --names {event.f}=ignore"
        raise self.error(event, what)

    def _split(self, event: Event) -> tuple[Any, Any]:
        """Split ``[key value]``, or a compare-and-set's ``[key expected new]``."""
        value = event.value
        if isinstance(value, tuple):
            if len(value) == 2:
                return value
            if len(value) == 3 and (event.f == "cas" or is_literal(event.f)):
                return value[0], value[1:]
        raise self.error(event, f"expected [key value] as the value, found {show_value(value)}")

    def _split_lock_name(self, key: Any, value: Any) -> tuple[Any, Any]:
        """Return (key, value) with the lock's name as the key.

        The name is a string value, or a map's ``lock`` or ``name``.
        """
        if key is not None or value is None or not self.reading.locks_by_name:
            return key, value
        if isinstance(value, str):
            self._named_locks = True
            return value, None
        if is_map(value):
            for name, inner in value:
                if name in (":lock", "lock", ":name", "name"):
                    return inner, FrozenMap(pair for pair in value if pair[0] != name) or None
        return key, value

    def line(self, event: Event) -> int:
        if not self._block.line:
            return event.line
        position = next((at for at, other in enumerate(self._block.events) if other is event), 0)
        return self._block.line + position

    def error(self, event: Event, what: str) -> FormatError:
        return FormatError(self.reading.path, self.line(event), what)

    def note(self, event: Event, text: str) -> None:
        notes = self.history.notes
        if len(notes) < MAX_NOTES:
            notes.append(f"line {self.line(event)}: {text}")
        elif len(notes) == MAX_NOTES:
            notes.append("and so on")

    def finished(self) -> History:
        """Complete the history after the last block, and return it."""
        history = self.history
        history.faults = self.faults.windows()
        if self._named_locks:
            history.notes.append(NAMED_LOCKS)
        if history.failed:
            failed = {id(op) for op in history.failed}
            history.ops = [op for op in history.ops if id(op) not in failed]
        if self.reading.clock != "place":
            history.ops.sort(key=lambda op: op.call)
        return history


def pair_blocks(blocks: Iterable[Block], reading: Reading) -> History:
    pairing = Pairing(reading)
    for block in blocks:
        pairing.feed(block)
    return pairing.finished()
