"""The lifecycle events of the nodes of a black-box system.

Each comes with the first lines that the node printed afterwards.
"""

from bisect import bisect_left
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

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
    lines = [Line(line.time_ns, line.source, line.text) for line in model.logs.lines]
    line_times = [line.time_ns for line in lines]
    events = [_Event(row.time_ns - model.started_ns, _event_text(row)) for row in model.fault_rows if _event_text(row)]
    # Time 0 is the start of the load. The nodes start earlier, so their first lines and events have negative times.
    first_line_ns = line_times[0] if lines else 0
    first_event_ns = events[0].time_ns if events else 0
    start = _Event(min(0, first_line_ns, first_event_ns), "start")
    after_the_run = _Event(model.duration_ns + 1, "")

    found = []
    next_line = 0
    for event, next_event in pairwise([start, *events, after_the_run]):
        first_line = bisect_left(line_times, event.time_ns, lo=next_line)
        next_line = bisect_left(line_times, next_event.time_ns, lo=first_line)
        printed = lines[first_line:next_line]
        shown = tuple(printed[:MAX_LINES])
        found.append(Moment(event.time_ns, event.what, shown, left_out=len(printed) - len(shown)))
    return tuple(found[:MAX_MOMENTS])


def _event_text(row: FaultEvent) -> str:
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
    if who:
        name += f" of {who}"
    return f"{name} begins" if row.edge == "begin" else f"{name} ends"
