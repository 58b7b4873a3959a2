"""The events that the nodes of the built-in Paxos recorded, read without holding them all.

Nearly all events are *routine*: there are some for each slot or message. They stay on disk, and are decoded again for
each pass. The others, such as elections and restarts, are kept, so that looking for them reads no file.
"""

import heapq
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Literal

from harness.record.rows import AgentEvent, RecordedRun, RowFile

ROUTINE_KINDS = frozenset(
    {"propose", "accepted", "chosen", "applied", "checksum", "read", "leased"}
    | {"message", "sync_begun", "sync_ended", "told_vote", "told_snapshot"}
)
Condition = Callable[[AgentEvent], object]
_Numbered = tuple[int, int, int, AgentEvent | None]
"""(time, number of the file, position in it, event). Such tuples sort by time, and otherwise keep their order."""


class AgentEvents:
    """The events of one file, in the order in which they were recorded. ``rows`` must allow any number of passes."""

    def __init__(self, rows: Iterable[AgentEvent]) -> None:
        self._rows = rows
        self._notable: list[AgentEvent] = []
        self.counts: Counter[str] = Counter()
        """How many events there are of each kind."""
        self.first = self.last = next(iter(rows), None)
        self.earliest_ns = self.latest_ns = self.first.time_ns if self.first else 0
        self.lag_ns = 0
        """The most by which an event is older than one that was recorded before it."""
        self._survey()

    def _survey(self) -> None:
        counts = self.counts
        latest_ns = self.latest_ns
        row = None
        for row in self._rows:
            counts[row.kind] += 1
            if row.kind not in ROUTINE_KINDS:
                self._notable.append(row)
            if row.time_ns >= latest_ns:
                latest_ns = row.time_ns
            else:
                self.lag_ns = max(self.lag_ns, latest_ns - row.time_ns)
                self.earliest_ns = min(self.earliest_ns, row.time_ns)
        self.latest_ns = latest_ns
        self.last = row

    def __iter__(self) -> Iterator[AgentEvent]:
        return iter(self._rows)

    def of_kinds(self, *kinds: str) -> Iterator[AgentEvent]:
        present = self.counts.keys() & kinds
        rows = self._notable if present.isdisjoint(ROUTINE_KINDS) else self._rows
        return (row for row in rows if row.kind in present)


def agent_events(run: RecordedRun, folder: Literal["decided", "trace"]) -> dict[tuple[str, int], AgentEvents]:
    """Events by (agent name, incarnation). Torn tails are added to ``run.torn``."""
    events = {}
    for path in run.files(folder):
        agent, _, incarnation = path.stem.rpartition(".")
        file = RowFile(path, AgentEvent)
        events[agent, int(incarnation)] = AgentEvents(file)
        if file.torn is not None:
            run.torn.append(file.torn)
    return events


def in_time_order[Owner](
    files: Iterable[tuple[Owner, AgentEvents]], kinds: Collection[str] | None = None, where: Condition | None = None
) -> Iterator[tuple[Owner, AgentEvent]]:
    """The events of all files that have one of the ``kinds`` and meet the condition, each with its file's owner.

    Events of the same time are in the order of ``files``, and then in that of their file.
    """
    owners = []
    streams = []
    for number, (owner, events) in enumerate(files):
        rows = iter(events) if kinds is None else events.of_kinds(*kinds)
        owners.append(owner)
        streams.append(_numbered(number, events, rows if where is None else filter(where, rows)))
    return ((owners[number], row) for _, number, _, row in heapq.merge(*streams) if row is not None)


def _numbered(number: int, events: AgentEvents, rows: Iterable[AgentEvent]) -> Iterator[_Numbered]:
    """Some rows of ``events``, sorted. A placeholder comes first, so that the file is not opened before its turn."""
    yield events.earliest_ns, number, -1, None
    numbered = ((row.time_ns, number, position, row) for position, row in enumerate(rows))
    yield from _sorted(numbered, events.lag_ns) if events.lag_ns else numbered


def _sorted(items: Iterable[_Numbered], lag_ns: int) -> Iterator[_Numbered]:
    """Hold each item back until no earlier one can follow."""
    held: list[_Numbered] = []
    for item in items:
        heapq.heappush(held, item)
        while held[0][0] < item[0] - lag_ns:
            yield heapq.heappop(held)
    yield from sorted(held)
