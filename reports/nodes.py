"""The lifecycle events of the nodes of a black-box system, each with the first lines that the node printed afterwards."""

from bisect import bisect_left
from dataclasses import dataclass
from itertools import pairwise

from harness.record.rows import FaultEvent
from reports.model import RunModel
from reports.wording import joined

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


def moments(model: RunModel) -> tuple[Moment, ...]:
    """The run's events in time order. Empty for the built-in Paxos, whose report shows a trace instead."""
    if not model.is_black_box:
        return ()
    lines = [Line(line.time_ns, line.source, line.text) for line in model.logs.lines]
    events = [(row.time_ns - model.started_ns, text) for row in model.fault_rows if (text := _event_text(row))]
    events.insert(0, (min([0, *(line.time_ns for line in lines[:1]), *(time for time, _ in events[:1])]), "start"))
    found: list[Moment] = []
    times, end = [line.time_ns for line in lines], 0
    for (time_ns, what), (until_ns, _) in pairwise([*events, (model.duration_ns + 1, "")]):
        first = bisect_left(times, time_ns, end)
        end = bisect_left(times, until_ns, first)
        kept = lines[first : min(end, first + MAX_LINES)]
        found.append(Moment(time_ns, what, tuple(kept), end - first - len(kept)))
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
    name = "final " if row.fault < 0 else ""
    if row.kind == "heal":
        return "all faults are healed"
    return f"{name}{row.kind}{f' of {who}' if who else ''} {'begins' if row.edge == 'begin' else 'ends'}"
