"""Pair invocations with their completions to form operations. This is the same for every format."""

import itertools
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Literal, NamedTuple

from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.fields import is_map
from harness.histories.answers import ECHOING_FUNCTIONS, apply_completion, step_mismatch
from harness.histories.events import KNOWN_FUNCTIONS, MAX_NOTES, NEMESIS, Event, Fails, FormatError, Nothing
from harness.histories.faults import Faults

Clock = Literal["place", "time"]
"""Events are ordered by their position in the file (``place``) or their time."""
LOCKS = frozenset({"acquire", "renew", "release"})


class Block(NamedTuple):
    events: list[Event]
    line: int = 0
    """The line number of the first event, if events are on consecutive lines;
    0 if each event stores its own line number."""

    def numbered_events(self) -> list[Event]:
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
        self.history = History([], [], reading.clock == "time")
        self.faults = Faults()
        self._in_flight: dict[Any, Op] = {}
        self._crashed: dict[Any, Op] = {}
        self._rank = 0
        self._named_locks = False
        self._block = Block([])

    def feed(self, block: Block) -> None:
        """The hot loop. Rare cases are handled in other methods."""
        self._block = block
        in_value = self.reading.key_in_value
        in_flight = self._in_flight
        ops = self.history.ops
        pop_in_flight = in_flight.pop
        add = ops.append
        ranks = range(self._rank, self._rank + len(block.events))
        for event, at, rank in zip(block.events, self._times(block.events), ranks, strict=True):
            process = event.process
            if event.type == "invoke":
                if process in in_flight:
                    self.note(event, f"client {process} invokes while an operation is in flight")
                f = event.f
                key = event.key
                value = event.value
                if in_value:
                    key, value = value if value.__class__ is tuple and len(value) == 2 else self._split(event)
                if f == "read" and value.__class__ is not tuple:
                    value = None
                elif f in LOCKS:
                    key, value = self._lock(key, value)
                op = in_flight[process] = Op(rank, process, f, key, value, UNKNOWN, at, NEVER)
                add(op)
                continue
            invoked = pop_in_flight(process, None)
            if invoked is None or event.type != "ok" or invoked.f != event.f or at < invoked.call:
                self._finish(event, invoked, at)
                continue
            invoked.ret = at
            value = event.value
            if in_value:
                if value.__class__ is not tuple or len(value) != 2:
                    self._complete_keyed(invoked, event)
                    continue
                value = event.value = value[1]
            if invoked.f == "read" and value is not None:
                invoked.result = value
            elif invoked.f == "write" and value == invoked.value:
                invoked.result = None
            else:
                self._complete(invoked, event)
        self._rank = ranks.stop

    def _times(self, events: list[Event]) -> Iterable[int]:
        if self.reading.clock == "place":
            return range(self._rank, self._rank + len(events))
        times = [event.time for event in events]
        if None in times:
            what = "this line has no time_ns, but earlier lines do; give it in all lines or in none"
            raise self.error(events[times.index(None)], what)
        return times  # type: ignore[return-value]

    def _finish(self, event: Event, invoked: Op | None, at: int) -> None:
        """Handle any completion other than a plain ``ok`` of the operation in flight."""
        process = event.process
        type_ = event.type
        if process == NEMESIS:
            if invoked is not None:
                self._in_flight[process] = invoked
            self.faults.add(event, at)
            return
        invoked = invoked or self._late_completion(event, self._crashed.pop(process, None))
        if invoked is None:
            return
        if invoked.f != event.f:
            raise self.error(event, f"client {process} completes {event.f}, but it had invoked {invoked.f}")
        if type_ == "info" or (type_ == "fail" and self.reading.fails == "unknown"):
            self._crashed[process] = invoked
            return
        if at < invoked.call:
            raise self.error(event, f"client {process} completes {event.f} at {at}, before it began at {invoked.call}")
        ran = type_ != "ok" and self.reading.fails == "differed" and not event.error and event.f != "read"
        if ran and isinstance(event.value, str) and event.value[:1] == ":" and event.value != invoked.value:
            self.note(event, f"{event.f} failed with {event.value}; it counts as unknown")
            return
        invoked.ret = at
        if type_ == "ok" and self.reading.key_in_value:
            self._complete_keyed(invoked, event)
        elif type_ == "ok":
            self._complete(invoked, event)
        elif ran and event.f == "cas":
            invoked.result = (False, event.seen)
        else:
            self.history.failed.append(invoked)

    def _complete(self, op: Op, event: Event) -> None:
        reading = self.reading
        mismatch = apply_completion(
            op, event, reading.nothing, reading.completed_value, lambda text: self.note(event, text), reading.regular
        )
        if mismatch:
            raise self.error(event, f"the reply does not match the request: {mismatch}")

    def _complete_keyed(self, op: Op, event: Event) -> None:
        if event.value is not None or event.f == "read":
            if event.f == "read" and isinstance(event.value, tuple) and len(event.value) != 2:
                self.note(event, "the reply has no key, so all of it is taken as the value read")
            else:
                event.value = self._split(event)[1]
        self._complete(op, event)

    def _late_completion(self, event: Event, crashed: Op | None) -> Op | None:
        """A completion whose client has nothing in flight belongs to that client's last info operation."""
        if crashed is not None and crashed.f == event.f:
            if event.type != "info":
                what = f"{event.f} of client {event.process} completes after it was already recorded as info"
                self.note(event, f"{what} (indeterminate)")
            return crashed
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
        if value.__class__ is tuple:
            if len(value) == 2:
                return value
            if len(value) == 3 and event.f == "cas":
                return value[0], value[1:]
        raise self.error(event, f"expected [key value] as the value, found {show_value(value)}")

    def _lock(self, key: Any, value: Any) -> tuple[Any, Any]:
        """Return (key, value) with the lock's name as the key.
        The name is a string value, or a map's ``lock`` or ``name``."""
        if key is not None or value is None or not self.reading.locks_by_name:
            return key, value
        if isinstance(value, str):
            self._named_locks = True
            return value, None
        if is_map(value):
            for name, inner in value:
                if name in (":lock", "lock", ":name", "name"):
                    return inner, tuple(pair for pair in value if pair[0] != name) or None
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
        history = self.history
        history.faults = self.faults.windows()
        if self._named_locks:
            history.notes.append(
                "the value of an acquire or release is taken as the lock's name; each lock is checked separately"
            )
        if history.failed:
            failed = {id(op) for op in history.failed}
            history.ops = [op for op in history.ops if id(op) not in failed]
        if self.reading.clock != "place":
            history.ops.sort(key=lambda op: op.call)
        return history


def _matches(invocation: Event, event: Event) -> bool:
    """Whether a completion matches an invocation, by its function and the arguments that it repeats."""
    if invocation.f != event.f:
        return False
    if event.f == "txn":
        return bool(event.value) and not step_mismatch(invocation.value, event.value)
    return event.f not in ECHOING_FUNCTIONS or event.value in (None, invocation.value)


def _process_of(event: Event, in_flight: list[tuple[int, Event]], path: Path | str) -> int:
    """Find the process of a completion that names none: that of the only operation in flight,
    or of the only matching one."""
    fitting = in_flight
    if len(in_flight) > 1:
        fitting = [(process, invocation) for process, invocation in in_flight if _matches(invocation, event)]
    if len(fitting) == 1:
        process, invocation = fitting[0]
        in_flight.remove((process, invocation))
        return process
    what = "this completion matches no operation in flight" if not in_flight else "several operations are in flight"
    raise FormatError(path, event.line, f"{what}, and no event names its process")


def assign_processes(events: Iterable[Event], path: Path | str, notes: list[str]) -> Iterator[Event]:
    """Drop events without a process. If no event has one, keep them all and treat them as coming from one client.

    Overlapping transactions are distinguished by their steps. Raises FormatError if a completion is ambiguous.
    """
    events = list(events)
    anonymous = [event for event in events if event.process is None]
    others = [event for event in events if event.process is not None]
    if anonymous and all(event.process == NEMESIS for event in others):
        notes.append("no operation names its process; all are attributed to one client")
        in_flight: list[tuple[int, Event]] = []
        free: list[int] = []
        for event in anonymous:
            if event.type == "invoke":
                event.process = free.pop() if free else len(in_flight)
                in_flight.append((event.process, event))
            else:
                event.process = _process_of(event, in_flight, path)
                free.append(event.process)
            yield event
    yield from others


def collect(
    events: Iterable[Event],
    path: Path | str,
    *,
    fails: Fails,
    nothing: Nothing = "strict",
    times: bool = False,
    key_in_value: bool = False,
    completed_value: bool = False,
) -> History:
    """Pair consecutive events into operations. ``times``: order them by time (ns) instead of position."""
    clock: Clock = "time" if times else "place"
    return pair_blocks(in_blocks(events), Reading(path, fails, nothing, clock, key_in_value, completed_value))


def pair_blocks(blocks: Iterable[Block], reading: Reading) -> History:
    pairing = Pairing(reading)
    for block in blocks:
        pairing.feed(block)
    return pairing.finished()
