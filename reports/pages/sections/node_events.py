"""The lifecycle events of the nodes of a black-box system.

Each comes with the first lines that the node printed afterwards.
"""

from bisect import bisect_right, insort
from dataclasses import dataclass
from itertools import accumulate
from typing import NamedTuple

from harness.record.log_lines import LogLine
from harness.record.rows import FaultEvent
from harness.text.lists import joined
from nemesis.wording.injected_faults import noun
from reports.model import RunModel

MAX_MOMENTS = 80
MAX_LINES = 12


@dataclass(frozen=True)
class Line:
    time_ns: int
    node: str
    text: str


@dataclass(frozen=True)
class Moment:
    """An event, with the lines that the nodes printed until the next event."""

    time_ns: int
    what: str
    lines: tuple[Line, ...]
    left_out: int


class _Event(NamedTuple):
    time_ns: int
    what: str


def moments(model: RunModel) -> tuple[Moment, ...]:
    """The run's events in time order. Empty for the built-in Paxos, whose report shows a trace instead."""
    if not model.is_black_box:
        return ()
    agents = {fault.index: fault.targets for fault in model.faults if model.inner_agents}
    texts = ((row, _event_text(row, agents.get(row.fault) if row.is_planned else None)) for row in model.fault_rows)
    events = [_Event(row.time_ns - model.started_ns, text) for row, text in texts if text]
    # A line belongs to the moment that is the first to end after it. The last group has the lines after the run.
    ends_ns = list(accumulate([*(event.time_ns for event in events), model.duration_ns + 1], max))
    groups = [_FirstLines() for _ in range(len(ends_ns) + 1)]
    for line in model.logs.unsorted():
        groups[bisect_right(ends_ns, line.time_ns)].add(line)
    # Time 0 is the start of the load. The nodes start earlier, so their first lines and events have negative times.
    first_line_ns = min((line.time_ns for group in groups for line in group.lines[:1]), default=0)
    first_event_ns = events[0].time_ns if events else 0
    start = _Event(min(0, first_line_ns, first_event_ns), "start")
    return tuple(group.after(event) for event, group in zip([start, *events][:MAX_MOMENTS], groups, strict=False))


class _FirstLines:
    """Keeps the earliest of the lines that it is given, and counts the others."""

    def __init__(self) -> None:
        self.lines: list[LogLine] = []
        self._count = 0

    def add(self, line: LogLine) -> None:
        self._count += 1
        if len(self.lines) < MAX_LINES or line.time_ns < self.lines[-1].time_ns:
            insort(self.lines, line, key=lambda kept: kept.time_ns)
            del self.lines[MAX_LINES:]

    def after(self, event: _Event) -> Moment:
        shown = tuple(Line(line.time_ns, line.source, line.text) for line in self.lines)
        return Moment(event.time_ns, event.what, shown, left_out=self._count - len(shown))


def _event_text(row: FaultEvent, agents: tuple[str, ...] | None) -> str:
    """A few words for a fault, an exit or a new leader; empty for other notes."""
    who = joined(row.targets)
    if row.kind == "exit":
        return f"{who} exited with code {row.evidence.get('code')}"
    if row.kind == "leader":
        return f"{who} is the leader"
    if row.edge == "note":
        return ""
    if row.kind == "heal":
        return "all faults are healed"
    name = noun(row.kind) if row.is_planned else f"final {noun(row.kind)}"
    if who := joined(agents or row.targets):
        name += f" of {who}"
    return f"{name} begins" if row.edge == "begin" else f"{name} ends"
