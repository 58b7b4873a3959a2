"""The lifecycle events of the nodes of a black-box system.

Each comes with the first lines that the node printed afterwards.
"""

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
    times = [line.time_ns for line in lines]
    rows = [row for row in model.fault_rows if _event_text(row)]
    event_times = [row.time_ns - model.started_ns for row in rows]
    start_ns = min([0, *times[:1], *event_times[:1]])
    events = [(start_ns, "start"), *zip(event_times, map(_event_text, rows), strict=True)]
    moments: list[Moment] = []
    end = 0
    for (time_ns, what), (until_ns, _) in pairwise([*events, (model.duration_ns + 1, "")]):
        first = bisect_left(times, time_ns, end)
        end = bisect_left(times, until_ns, first)
        kept = lines[first : min(end, first + MAX_LINES)]
        moments.append(Moment(time_ns, what, tuple(kept), end - first - len(kept)))
    return tuple(moments[:MAX_MOMENTS])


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
    name = row.kind if row.is_planned else f"final {row.kind}"
    if who:
        name += f" of {who}"
    return f"{name} begins" if row.edge == "begin" else f"{name} ends"
