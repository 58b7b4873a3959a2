"""Gives each moment of an outage the first of these causes that applies.

1. The faults left no majority.
2. The host's processors or disk held up the harness, the leader or every majority.
3. A majority needed a node that was still starting.
4. What the *witness* of the system's kind reads from the system's own evidence, which may be ``unknown``.

Times use the record's clock, except in the arguments and results of ``attribute``.

The slowing faults are `delay`, `drop`, `reorder`, `throttle`, `slow_sync`, `stutter` and `hog`. Even a healthy request
takes time, so a phase `unknown` or `finding_leader` of under 20 ms joins its avoidable neighbour. If a trace
has no pre-votes, `noticing` lasts until phase 1.

The evidence for a stall of the host:

* For every system: a thread of the harness woke 50 ms late.
* For the built-in Paxos: the leader, a node that the majority needed, the proxy or the clients waited 20 ms for a
  processor. Or a write or sync of such a node took 20 ms, beyond any injected delay and its size at 50 MB/s.

Nothing counts during a `hog`. While the cluster is replacing its leader or is slowed by a fault, only stalls of over
100 ms count.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import Protocol

from harness.checkers.case import Case
from harness.record.availability import MIN_THRESHOLD_NS
from harness.record.fault_reach import NodeEvent, Obstacle, slowdowns
from harness.record.majority import ConditionsOverTime
from harness.record.outage_causes import AVOIDABLE, HOST_STALLS, Cause
from harness.record.periods import Period, merged
from harness.system_kind import kind_for

ORDINARY_WAIT_NS = 20_000_000
"""Even a healthy request takes time to reach the leader, to be committed and to be answered.

So a shorter phase that is ``unknown`` or ``finding_leader`` joins its neighbour, if that is avoidable too.
"""
_WAITS_ANYWAY = ("noticing", "electing", "failover", "slow_leader")
"""These mostly wait for a timeout or a fault, so only a stall that would be an outage by itself interrupts them."""
_WHOLE_CLUSTER = ""
"""The node of a stall that held up the harness, its message proxy or its clients."""


class Witness(Protocol):
    """Reads the evidence that only one kind of system leaves."""

    def obstacles(self) -> Iterable[tuple[Period, Obstacle]]:
        """When nodes were ``starting``, ``crashed`` or ``stalled``."""

    def changes_ns(self, outage: Period, timeline: ConditionsOverTime) -> Iterable[int]:
        """The times at which its answers may change, besides those at which the conditions do."""

    def leader_at(self, time_ns: int) -> str | None: ...

    def cause_at(self, time_ns: int, timeline: ConditionsOverTime) -> Cause: ...


def attribute(case: Case, events: Iterable[NodeEvent], outages: Sequence[Period]) -> dict[Cause, list[Period]]:
    """Cause -> the parts of ``outages`` that it explains. Those times count from the start of the run."""
    if not outages:
        return {}
    zero_ns = case.started_ns
    witness = kind_for(case.plan).outage_witness(case)
    hindrances = [*slowdowns(case.plan, case.faults, case.ended_ns), *witness.obstacles(), *_host_stalls(case)]
    hindrances += _long_stalls(hindrances)
    timeline = ConditionsOverTime(case.plan, case.faults, events, case.ended_ns, hindrances)
    causes: dict[Cause, list[Period]] = {}
    for begin_ns, end_ns in outages:
        phases = _phases((zero_ns + begin_ns, zero_ns + end_ns), timeline, witness)
        for cause, (since_ns, until_ns) in _without_ordinary_waits(phases):
            causes.setdefault(cause, []).append((since_ns - zero_ns, until_ns - zero_ns))
    return {cause: merged(periods) for cause, periods in causes.items()}


def _host_stalls(case: Case) -> Iterator[tuple[Period, Obstacle]]:
    for note in case.notes(HOST_STALLS):
        for begin_ns, end_ns, node in note.evidence["stalls"]:
            yield (begin_ns, end_ns), Obstacle("stalled", node)


def _long_stalls(hindrances: Sequence[tuple[Period, Obstacle]]) -> list[tuple[Period, Obstacle]]:
    return [
        ((begin_ns, end_ns), Obstacle("stalled long", obstacle.node))
        for (begin_ns, end_ns), obstacle in hindrances
        if obstacle.effect == "stalled" and end_ns - begin_ns > MIN_THRESHOLD_NS
    ]


def _phases(outage: Period, timeline: ConditionsOverTime, witness: Witness) -> list[tuple[Cause, Period]]:
    begin_ns, end_ns = outage
    changes_ns = {*timeline.changes_ns(outage), *witness.changes_ns(outage, timeline)}
    inside_ns = sorted(time_ns for time_ns in changes_ns if begin_ns < time_ns < end_ns)
    steps = pairwise([begin_ns, *inside_ns, end_ns])
    phases = []
    for cause, group in groupby(steps, key=lambda step: _cause_at(step[0], timeline, witness)):
        periods = list(group)
        phases.append((cause, (periods[0][0], periods[-1][1])))
    return phases


def _cause_at(time_ns: int, timeline: ConditionsOverTime, witness: Witness) -> Cause:
    now = timeline.at(time_ns)
    if not now.can_serve():
        return "no_majority"
    cause = _cause_in_system(time_ns, timeline, witness)
    if now.having("hogged"):
        return cause  # the hogs of a fault may have starved any process
    stalled = now.having("stalled long" if cause in _WAITS_ANYWAY else "stalled")
    if stalled:  # a pause or a stutter stretches a system call too, and is no fault of the host
        stalled -= now.having("down") | now.having("throttled")
    if not stalled:
        return cause
    is_held_up = (
        _WHOLE_CLUSTER in stalled or witness.leader_at(time_ns) in stalled or not now.can_serve(without=stalled)
    )
    return "host" if is_held_up else cause


def _cause_in_system(time_ns: int, timeline: ConditionsOverTime, witness: Witness) -> Cause:
    now = timeline.at(time_ns)
    crashed = now.having("crashed")
    if not now.can_serve(without=crashed):
        return "unknown"
    if not now.can_serve(without=crashed | now.having("starting")):
        return "catching_up"
    return witness.cause_at(time_ns, timeline)


def _without_ordinary_waits(phases: Sequence[tuple[Cause, Period]]) -> Iterator[tuple[Cause, Period]]:
    telling = [None if _is_ordinary(*phase) else phase[0] for phase in phases]
    for index, (cause, period) in enumerate(phases):
        if telling[index] is not None:
            yield cause, period
            continue
        before = next(filter(None, reversed(telling[:index])), None)
        after = next(filter(None, telling[index:]), None)
        yield next((other for other in (before, after) if other is not None and other in AVOIDABLE), "unknown"), period


def _is_ordinary(cause: Cause, period: Period) -> bool:
    begin_ns, end_ns = period
    return cause in ("unknown", "finding_leader") and end_ns - begin_ns < ORDINARY_WAIT_NS
