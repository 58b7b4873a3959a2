"""Finds a stall between two faults that outlasts the recovery time, for the check ``recovery``.

The verification after the final heal cannot see it, because a later kill may have cured it. A period is *quiet* if no
fault is active and every node is up, undamaged and a member. All times are on the record's clock.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.checks.damaged_disks import lasting_damage
from harness.programs.checks.facts import declared, note, verifications
from harness.programs.checks.lasting_outages import LEAST_SERVING_PEERS, absences, serving
from harness.record.periods import Period, merged, split
from harness.record.results import Violation
from harness.text.times import instant, planned_span, span
from nemesis.faults import Trait, aftermath_ns, has_trait
from nemesis.faults.verify import VERIFY
from nemesis.recovery.verification import DEAD_CONNECTIONS, MAX_TCP_BACKOFF_NS, PASSED

RULE = "recovery/no-progress"


class _Stall(NamedTuple):
    what: str
    attempts: list[Call]
    agents: tuple[str, ...] = ()

    @property
    def period(self) -> Period:
        return self.attempts[0].call_ns, self.attempts[-1].call_ns


def first_stall(case: Case, healed_ns: int) -> list[Violation]:
    """At most one violation."""
    limit_ns = _limit_ns(case)
    long_periods = long_quiet_periods(case, (case.started_ns, healed_ns))
    stall = next((stall for period in long_periods for stall in _stalls(case, period, limit_ns)), None)
    if stall is None:
        return []
    begin_ns, end_ns = stall.period
    text = (
        f"{stall.what} for {span(end_ns - begin_ns)} from {instant(begin_ns - case.started_ns)}, although no "
        f"fault was active and {len(stall.attempts):,} were tried; the system has {planned_span(limit_ns)} to recover"
    )
    return [Violation(RULE, text, begin_ns + limit_ns, agents=stall.agents, operations=(stall.attempts[0].as_dict(),))]


def long_quiet_periods(case: Case, within: Period) -> list[Period]:
    """The quiet parts of that period that outlast the recovery time."""
    limit_ns = _limit_ns(case)
    if within[1] - within[0] <= limit_ns:
        return []
    _, quiet = split([within], merged(_disturbances(case)))
    return [period for period in quiet if period[1] - period[0] > limit_ns]


def _limit_ns(case: Case) -> int:
    """As long as the final verification gets, which includes ``quiet_s``."""
    final = [row.evidence for row in verifications(case) if not row.is_planned and DEAD_CONNECTIONS not in row.evidence]
    limits_ns = [evidence.get("limit_ns", 0) - evidence.get("backoff_ns", 0) for evidence in final]
    return int(max([case.plan.settle_ns, *limits_ns]))


def _disturbances(case: Case) -> Iterator[Period]:
    for fault in Recording(case).faults:
        if fault.kind != VERIFY:
            yield case.started_ns + fault.start_ns, _over_ns(case, fault)
    yield from (absence.period for absence in absences(case))


def _over_ns(case: Case, fault: InjectedFault) -> int:
    """From when on the recovery time counts. An action may have removed a node until a verification has passed."""
    end_ns = case.started_ns + fault.end_ns
    if has_trait(fault.kind, Trait.RUNS_ACTION):
        passed_ns = (row.time_ns for row in verifications(case) if row.evidence["outcome"] == PASSED)
        return min((time_ns for time_ns in passed_ns if time_ns > end_ns), default=case.ended_ns)
    if has_trait(fault.kind, Trait.LOSES_PACKETS):
        return end_ns + min(fault.end_ns - fault.start_ns, MAX_TCP_BACKOFF_NS)
    return end_ns + aftermath_ns(case.plan.faults[fault.index]) if fault.index >= 0 else end_ns


def _stalls(case: Case, quiet: Period, limit_ns: int) -> Iterator[_Stall]:
    """Those of all writes, of all reads, and of one node whose peers serve."""
    groups = {"no read succeeded": [call for call in case.calls if case.is_read(call)]}
    if not _may_be_read_only(case, quiet[0]):
        groups = {"no write succeeded": [call for call in case.calls if not case.is_read(call)]} | groups
    for what, calls in groups.items():
        yield from (_Stall(what, attempts) for attempts in _in_vain(case, calls, quiet, limit_ns))
    for number, node in enumerate(case.roster.names):
        at_node = [call for call in case.calls if call.node == number]
        for attempts in _in_vain(case, at_node, quiet, limit_ns):
            stall = _Stall(f"no request to {node} succeeded", attempts, (node,))
            if _is_hung_beside_peers(case, node, stall):
                yield stall


def _may_be_read_only(case: Case, time_ns: int) -> bool:
    kinds = declared(case).read_only_after
    return any(row.kind in kinds and row.time_ns <= time_ns for row in case.faults)


def _is_hung_beside_peers(case: Case, node: str, stall: _Stall) -> bool:
    """A node that refuses, or whose peers have only one that serves, may be a follower."""
    has_refused = any(call.type == "fail" for call in stall.attempts)
    if has_refused or lasting_damage(case, node, stall.period[0]):
        return False
    return len(serving(case, stall.period)) >= LEAST_SERVING_PEERS


def _in_vain(case: Case, calls: Sequence[Call], quiet: Period, limit_ns: int) -> Iterator[list[Call]]:
    """Each unbroken series of failed attempts that outlasts the limit, if such calls had been answered before.

    A pause of the load breaks a series, because the system may have worked meanwhile.
    """
    answers = ("ok", "fail") if note(case, "workload").get("contended") else ("ok",)
    answered_ns = sorted(call.ret_ns for call in calls if call.type in answers and call.ret_ns)
    pause_ns = case.plan.timing.operation_timeout_ns + limit_ns // 2
    failed = [call for call in calls if call.type not in answers and quiet[0] <= call.call_ns <= quiet[1]]
    series = [failed[:1]] if failed else []
    for earlier, later in pairwise(failed):
        was_answered = bisect_right(answered_ns, earlier.call_ns) != bisect_right(answered_ns, later.call_ns)
        if was_answered or later.call_ns - earlier.call_ns > pause_ns:
            series.append([])
        series[-1].append(later)
    for attempts in series:
        has_worked = bool(answered_ns) and answered_ns[0] < attempts[0].call_ns
        if has_worked and attempts[-1].call_ns - attempts[0].call_ns > limit_ns:
            yield attempts
