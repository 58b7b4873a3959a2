"""The cost to the clients of a kill, a pause and a stutter of the leader, from the record of a run.

A fault gets figures only if the record shows that it hit the node that led at that moment, and that no other fault was active.

Otherwise it gets one of these warnings:

* `missed the leader`: According to the nodes' traces, another node led at that moment, or none did.
* `not alone`: Another fault was active, for example because a restart was slow.
* `no effect`: The process was not seen to die or to stop.
* `too short`: The stops of the stutter add up to less than an election timeout.
* `not planned`, `not reached`: The plan has no such fault, or the run ended before the fault did.
* `no requests`: No client sent a request during the fault.
"""

import msgspec

from harness.record.availability import without_weak_reads
from harness.record.periods import Period
from harness.record.unstarted import count_unstarted
from harness.text.lists import joined
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.strategies.torture import LEADER_FAULTS_NEED_NS
lazy from harness.record.results import FaultResult
lazy from reports.model import RunModel
lazy from reports.paxos.leaders import traced_terms

LEADER_FAULTS = ("kill", "pause", "stutter")
AFTERMATH_NS = 500 * MILLISECOND
"""The old leader's return can disturb the cluster too, so requests count for this long after the heal."""


class Cost(msgspec.Struct, frozen=True, tag=True):
    """The figures cover the requests that were waiting when the fault began, or became due until shortly after its end."""

    node: str
    begin_ns: int
    end_ns: int
    requests: int
    unserved: int
    """The requests that failed, timed out or never started."""
    longest_wait_ns: int
    """Among the requests that needed a quorum."""
    outage_ns: int
    leader_at_end: str | None
    recovery_ns: int | None = None


class Miss(msgspec.Struct, frozen=True, tag=True):
    """Why a fault has no figures."""

    label: str
    reason: str


def leader_costs(model: RunModel, plan: Plan) -> dict[str, Cost | Miss]:
    """For each of the ``LEADER_FAULTS``, the cost of the first such fault that the plan aims at the leader."""
    return {kind: _cost_of_kind(kind, model, plan) for kind in LEADER_FAULTS}


def _cost_of_kind(kind: str, model: RunModel, plan: Plan) -> Cost | Miss:
    aimed = [index for index, fault in enumerate(plan.faults) if (fault.kind, fault.target) == (kind, "leader")]
    if not aimed:
        reason = "the plan has no such fault"
        if plan.duration_ns < LEADER_FAULTS_NEED_NS:
            reason += f"; use a --duration of {LEADER_FAULTS_NEED_NS // SECOND}s or more"
        return Miss("not planned", reason)

    fault = next((fault for fault in model.faults if fault.index == aimed[0]), None)
    if fault is None or fault.begin_ns is None or fault.end_ns is None:
        return Miss("not reached", "the run ended too early")
    period = (fault.begin_ns, fault.end_ns)
    miss = _too_weak(fault, plan) or _badly_timed(model, fault, period)
    return miss or _cost(model, fault, period)


def _too_weak(fault: FaultResult, plan: Plan) -> Miss | None:
    if not fault.landed:
        return Miss("no effect", "the process did not show the fault's effect")
    observed = fault.evidence.get(fault.targets[0], {}) if fault.targets else {}
    stopped_ms = observed.get("stopped_ms")
    if stopped_ms is not None and stopped_ms * MILLISECOND < plan.timing.election_timeout_ns:
        return Miss("too short", f"the process was stopped for only {stopped_ms:.0f} ms in all")
    return None


def _badly_timed(model: RunModel, fault: FaultResult, period: Period) -> Miss | None:
    begin_ns, end_ns = period
    leader = _leader_at(model, begin_ns)
    if fault.targets != (leader,):
        return Miss("missed the leader", f"the fault hit {joined(fault.targets)} while {leader or 'no node'} led")
    others = {other.kind for other, _, _ in model.fault_spans(begin_ns, end_ns) if other is not fault}
    if others:
        return Miss("not alone", f"the fault overlapped with {joined(sorted(others))}")
    return None


def _leader_at(model: RunModel, time_ns: int) -> str | None:
    """From the nodes' traces or votes, and not from the nemesis, whose aim this checks. In a duel, the highest ballot leads."""
    if model.inner_agents:
        begun = [term.leader or None for term in model.inferred_terms if term.begin_ns <= time_ns]
        return begun[-1] if begun else None
    terms = [term for term in traced_terms(model) if term.begin_ns <= time_ns <= term.end_ns]
    return max(terms, key=lambda term: term.ballot).agent if terms else None


def _cost(model: RunModel, fault: FaultResult, period: Period) -> Cost | Miss:
    begin_ns, end_ns = period
    until_ns = _end_of_aftermath_ns(model, end_ns)
    waiting = [one for one in model.attempts if one.ended_ns >= begin_ns and one.due_ns <= until_ns]
    if not waiting:
        return Miss("no requests", "no client sent a request during the fault")

    unstarted = count_unstarted(model.fault_rows, model.started_ns + until_ns)
    unstarted -= count_unstarted(model.fault_rows, model.started_ns + begin_ns)
    return Cost(
        fault.targets[0],
        begin_ns,
        end_ns,
        requests=len(waiting) + unstarted,
        unserved=sum(not one.ok for one in waiting) + unstarted,
        longest_wait_ns=max(one.ended_ns - one.due_ns for one in without_weak_reads(waiting, None)),
        outage_ns=model.outage_during_ns(fault),
        recovery_ns=fault.first_ok_after_begin_ns,
        leader_at_end=_leader_at(model, end_ns),
    )


def _end_of_aftermath_ns(model: RunModel, healed_ns: int) -> int:
    """At most halfway to the next fault, which would hold up the last requests."""
    starts_ns = [fault.begin_ns for fault in model.all_faults if fault.begin_ns is not None]
    halfway_ns = [(healed_ns + start_ns) // 2 for start_ns in starts_ns if start_ns >= healed_ns]
    return min([healed_ns + AFTERMATH_NS, *halfway_ns])
