"""The lanes of the timeline: faults (overlapping ones get separate rows), the leader, log events and violations."""

from collections.abc import Iterable

import msgspec

from harness.record.results import FaultResult
from nemesis.faults import KINDS
from reports.model import RunModel, device, takes_down

MAX_LANES = 24
"""The most rows to draw. Further faults share the last row of their kind."""
MAX_MARKS = 500
"""The most log lines to draw in one lane. If there are more, they are sampled evenly."""
NO_FAULT = -1
"""``Bar.fault`` for a bar that shows a leader, a log line or a violation."""


class Bar(msgspec.Struct, frozen=True):
    """One fault as it is drawn. Times are nanoseconds since the run began. ``landed``: the fault took effect."""

    fault: int
    kind: str
    device: str
    """Selects the colour: a fault category such as process or disk, or else leader, event or alarm."""
    targets: tuple[str, ...]
    begin_ns: int
    end_ns: int
    landed: bool


class Lane(msgspec.Struct, frozen=True):
    kind: str
    device: str
    bars: tuple[Bar, ...]


def fault_lanes(faults: Iterable[FaultResult], duration_ns: int) -> list[Lane]:
    """One lane per fault kind, or more where faults overlap.

    A fault that never ended lasts until the end of the run.
    """
    bars: dict[str, list[Bar]] = {}
    for fault in sorted(faults, key=lambda fault: (fault.begin_ns or 0, fault.index)):
        if fault.begin_ns is None:
            continue
        end = duration_ns if fault.end_ns is None else max(fault.end_ns, fault.begin_ns)
        bar = Bar(fault.index, fault.kind, device(fault.kind), fault.targets, fault.begin_ns, end, fault.landed)
        bars.setdefault(fault.kind, []).append(bar)
    order = {kind: index for index, kind in enumerate(KINDS)}
    kinds = sorted(bars, key=lambda kind: (order.get(kind, len(order)), kind))
    lanes: list[Lane] = []
    for index, kind in enumerate(kinds):
        later_kinds = len(kinds) - index - 1  # each of them needs a row too
        max_rows = max(1, MAX_LANES - len(lanes) - later_kinds)
        lanes += [Lane(kind, device(kind), tuple(row)) for row in _rows(bars[kind], max_rows)]
    return lanes


def leader_lane(model: RunModel) -> Lane:
    """The leaders that ``System.leader`` reported.

    A leadership ends when another node leads or the leader is taken down.
    """
    notes = model.notes("leader")
    starts = [row.time_ns - model.started_ns for row in notes]
    bars = []
    for row, begin, following in zip(notes, starts, [*starts[1:], model.duration_ns], strict=False):
        if following <= 0:
            continue  # this leadership ended before the run began
        end = following
        for fault, start, _ in model.fault_spans(begin, following):
            hits_leader = set(row.targets) <= set(fault.targets)
            if start > begin and hits_leader and takes_down(fault.kind):
                end = min(end, start)
        bars.append(Bar(NO_FAULT, "leader", "leader", row.targets, max(0, begin), end, landed=True))
    return Lane("leader", "leader", tuple(bars))


def event_lanes(model: RunModel) -> list[Lane]:
    """Lanes to put below the faults.

    They show the leader, each of the system's ``log_events`` that matched, and the violations.
    """
    lanes = [leader_lane(model)]
    for name, lines in list(model.log_events.items())[:MAX_LANES]:
        during = [line for line in lines if line.time_ns >= 0]
        thinned = during[:: 1 + len(during) // MAX_MARKS]
        marks = (_mark(name, "event", (line.source,), line.time_ns) for line in thinned)
        lanes.append(Lane(name, "event", tuple(marks)))
    violations = [violation for check in model.checks for violation in check.violations if violation.events]
    marks = (_mark(violation.anomaly, "alarm", violation.agents, violation.time_ns) for violation in violations)
    lanes.append(Lane("violation", "alarm", tuple(marks)))
    return [lane for lane in lanes if lane.bars]


def _mark(kind: str, category: str, targets: tuple[str, ...], time_ns: int) -> Bar:
    """A bar without a length."""
    return Bar(NO_FAULT, kind, category, targets, begin_ns=time_ns, end_ns=time_ns, landed=True)


def shaded(lanes: Iterable[Lane]) -> dict[str, list[tuple[int, int]]]:
    """Fault category (process, link, disk, ...) -> the merged, sorted periods in which such a fault was active."""
    periods: dict[str, list[tuple[int, int]]] = {}
    bars = [bar for lane in lanes for bar in lane.bars if bar.landed]
    for bar in sorted(bars, key=lambda bar: bar.begin_ns):
        spans = periods.setdefault(bar.device, [])
        if spans:
            last_begin_ns, last_end_ns = spans[-1]
            if bar.begin_ns <= last_end_ns:
                spans[-1] = (last_begin_ns, max(last_end_ns, bar.end_ns))
                continue
        spans.append((bar.begin_ns, bar.end_ns))
    return periods


def _rows(bars: list[Bar], max_rows: int) -> list[list[Bar]]:
    """Put each bar into the first row where it overlaps no other, or else into the last row."""
    rows: list[list[Bar]] = []
    for bar in bars:
        free = next((row for row in rows if row[-1].end_ns <= bar.begin_ns), None)
        if free:
            free.append(bar)
        elif len(rows) < max_rows:
            rows.append([bar])
        else:
            rows[-1].append(bar)
    return rows
