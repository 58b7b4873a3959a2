"""Measures the pace of a ``Consensus`` system in virtual time, so that the search can fit its runs to it.

A *probe run* pauses each agent in turn under a steady load, and then drops one proposer's messages for a moment. Its time
scale is the *gap* between two values. If the others did not go on during a pause, the next probe run is slower.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import pairwise
from statistics import median_high
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.blackbox.facts import FINISHED_NOTE, note
from harness.checkers.case import Case
from harness.checkers.consensus.lives import ALIVE_NOTE
from harness.checkers.consensus.record import ConsensusRecord, record_of
from harness.checkers.consensus.situations import FreshDecisions, absences
from harness.checkers.recording import InjectedFault
from harness.record.file_operations import read_file_operations
from nemesis.children import CHILD
from nemesis.fault_model import FaultModel
from nemesis.faults import Fault
from nemesis.hand_overs import named_nodes
from nemesis.plan import MILLISECOND, SECOND, Pace, Plan

SCENARIO = "measuring the pace"
SCRIPT_INSTANCES = 20
LEAST_GAP_NS = 10 * MILLISECOND
LATENCIES_PER_GAP = 5
GAPS_UNTIL_START = 7
"""A first election takes about as long as a takeover, so it suggests the first gap."""
ABSENCE_GAPS = 12
CALM_GAPS = 5
NOTICEABLE_GAPS = 4
"""A shorter wait may be the time until the next value."""
GROWTH = 6
LONGEST_ABSENCE_NS = 600 * SECOND
MAX_CALLS = 60_000
"""A longer run is not started if it would cost more system calls than this."""
SLOW_GAP_NS = SECOND
"""From this gap on, even the first probe run takes minutes or hours, which a program that polls cannot afford."""
COST_SAMPLE_NS = 30 * SECOND
RETRY_WAIT_NS = 8 * SECOND


class Observed(NamedTuple):
    """A finished run of the trial."""

    case: Case
    calls: int

    @property
    def record(self) -> ConsensusRecord:
        return record_of(self.case)

    @property
    def length_ns(self) -> int:
        return max(SECOND, self.case.ended_ns - self.case.started_ns)

    @property
    def decided_ns(self) -> list[int]:
        """When each instance was first learned, in order."""
        return sorted(first.evidence.time_ns for first in self.record.values.first.values())

    @property
    def has_ended(self) -> bool:
        return not note(self.case, ALIVE_NOTE) and bool(self.case.notes(FINISHED_NOTE))

    @property
    def calls_per_s(self) -> int:
        return self.calls * SECOND // self.length_ns

    @property
    def latency_ns(self) -> int:
        """The least of any value, because the others may have waited for the first election. 0 if none was learned."""
        requests = self.record.requests
        return min((one.learned_ns - one.time_ns for one in requests if one.learned_ns is not None), default=0)

    def can_afford(self, duration_ns: int) -> bool:
        """Whether a run of this length is cheap enough, even if it is as busy as this one."""
        return self.calls * duration_ns / self.length_ns <= MAX_CALLS


class _Absence(NamedTuple):
    target: str
    process: str = ""


Run = Callable[[Plan], Observed | None]
"""It returns None if the measurements must end."""


def measure_pace(calm: Observed, model: FaultModel, max_rate: float, run: Run) -> Pace:
    """``calm``: the run without faults."""
    record = calm.record
    if not calm.decided_ns:
        return Pace()
    pace = Pace(start_ns=_rounded(calm.decided_ns[0]), latency_ns=_rounded(calm.latency_ns))
    if not record.declared.has_load:
        pace = replace(pace, script_ns=_rounded(calm.decided_ns[:SCRIPT_INSTANCES][-1]), forked=_forked(calm, model))
    elif model.is_one_program:
        pace = replace(pace, forked=_forked(calm, model))
    gap_ns = _first_gap_ns(calm, pace, max_rate)
    if not gap_ns:
        return pace
    pending = _absences(calm, model, pace)
    tests_retry = record.declared.has_load and "drop" in model.kinds and not model.is_one_program
    if gap_ns >= SLOW_GAP_NS and _affordable_pauses(calm, gap_ns) <= len(pending):
        sample = _cost_sample(calm, gap_ns, run)
        pace = replace(pace, calls_per_s=_rounded(sample.calls_per_s))
        affordable = _affordable_pauses(sample, gap_ns)
        tests_retry = tests_retry and affordable > len(pending)
        pending = pending[:affordable]
    while pending or tests_retry:
        probe = run(_probe_plan(calm.case.plan, model, pace, gap_ns, pending, tests_retry=tests_retry))
        if probe is None:
            break
        takeover_ns, pending = _takeover(probe, pending, gap_ns)
        pace = replace(pace, takeover_ns=max(pace.takeover_ns, _rounded(takeover_ns)))
        pace = replace(pace, calls_per_s=_rounded(probe.calls_per_s))
        pace = replace(pace, renames=pace.renames or _has_renamed(probe))
        if tests_retry:
            pace = replace(pace, retry_ns=_rounded(_retry_ns(probe)))
        tests_retry = False
        if not model.is_one_program:  # nodes take over alike, but a forked process may be the only one of its kind
            pending = pending[:1]
        gap_ns *= GROWTH
        absence_ns = ABSENCE_GAPS * gap_ns
        # The program's own load does not slow down, so such a run really is that much more expensive.
        weight = 1 if record.declared.has_load else GROWTH
        if absence_ns > LONGEST_ABSENCE_NS or not probe.can_afford(weight * len(pending) * absence_ns):
            break
    return pace


def _cost_sample(calm: Observed, gap_ns: int, run: Run) -> Observed:
    """A run without faults that shows what a second costs. In a short one, most calls belong to the start."""
    if calm.length_ns >= COST_SAMPLE_NS // 2:
        return calm
    plan = calm.case.plan
    load = replace(plan.workload, rate=SECOND / gap_ns)
    return run(replace(plan, duration_ns=COST_SAMPLE_NS, workload=load)) or calm


def _affordable_pauses(calm: Observed, gap_ns: int) -> int:
    affordable_ns = MAX_CALLS * SECOND // max(1, calm.calls_per_s)
    return max(0, affordable_ns // gap_ns - CALM_GAPS) // (ABSENCE_GAPS + CALM_GAPS)


def _rounded(number: int) -> int:
    """To two significant digits."""
    return round(max(0, number), 2 - len(str(max(0, number))))


def _has_renamed(probe: Observed) -> bool:
    operations = read_file_operations(probe.case.run.directory)
    return any(one.operation == "rename" and one.time_ns > probe.case.started_ns for one in operations)


def _forked(calm: Observed, model: FaultModel) -> int:
    if not model.is_one_program:
        return 0
    alive = max(map(len, note(calm.case, ALIVE_NOTE).values()), default=0)
    return alive or max(0, len({line.pid for line in calm.record.logs.lines}) - 1)


def _first_gap_ns(calm: Observed, pace: Pace, max_rate: float) -> int:
    """0 if the program decides too few values to show whether it goes on."""
    declared = calm.record.declared
    if declared.single_decree:
        return 0
    if declared.has_load:
        return max(
            LEAST_GAP_NS, LATENCIES_PER_GAP * pace.latency_ns, pace.start_ns // GAPS_UNTIL_START, int(SECOND / max_rate)
        )
    decided_ns = calm.decided_ns
    if len(decided_ns) < SCRIPT_INSTANCES:
        return 0
    return max(LEAST_GAP_NS, (decided_ns[-1] - decided_ns[0]) // (len(decided_ns) - 1))


def _absences(calm: Observed, model: FaultModel, pace: Pace) -> list[_Absence]:
    """One node of each role at a time. A node that returns may depose the leader, so the likely leader goes first."""
    if not model.kinds & {"pause", "partition"}:
        return []
    if model.is_one_program:
        numbers = range(1, pace.forked + 1) if "pause" in model.kinds else ()
        return [_Absence("all", f"{CHILD}{number}") for number in numbers]
    learned_first = Counter(first.evidence.line.node for first in calm.record.values.first.values())
    roles = [nodes for role, nodes in model.roles.items() if model.spare(role)]
    orders = [sorted(nodes, key=lambda node: -learned_first[node]) for nodes in roles]
    rounds = range(max(map(len, orders), default=0))
    return [_Absence(named_nodes([order[turn] for order in orders if turn < len(order)])) for turn in rounds]


def _probe_plan(
    calm: Plan, model: FaultModel, pace: Pace, gap_ns: int, pending: Sequence[_Absence], *, tests_retry: bool
) -> Plan:
    kind = "pause" if "pause" in model.kinds else "partition"
    faults = []
    at_ns = pace.start_ns + CALM_GAPS * gap_ns
    for target, process in pending:
        faults.append(Fault(kind, target, at_ns, duration_ns=ABSENCE_GAPS * gap_ns, process=process))
        at_ns += (ABSENCE_GAPS + CALM_GAPS) * gap_ns
    if tests_retry:
        length_ns = 3 * len(model.takers) * gap_ns // 2  # long enough for a value to reach that node
        target = named_nodes(model.takers[:1])
        faults.append(Fault("drop", target, at_ns, duration_ns=length_ns, params={"probability": 1.0, "way": "out"}))
        at_ns += length_ns
    timeout_ns = max(calm.timing.operation_timeout_ns, RETRY_WAIT_NS if tests_retry else 0)
    return replace(
        calm,
        strategy=SCENARIO,
        faults=tuple(replace(fault, scenario=SCENARIO) for fault in faults),
        duration_ns=at_ns,
        settle_ns=max(calm.settle_ns, ABSENCE_GAPS * gap_ns),
        workload=replace(calm.workload, rate=SECOND / gap_ns),
        timing=replace(calm.timing, operation_timeout_ns=timeout_ns),
    )


def _takeover(probe: Observed, tried: Sequence[_Absence], gap_ns: int) -> tuple[int, list[_Absence]]:
    """The longest wait for a takeover that ended during a pause, and the pauses whose end the others waited for."""
    finder = FreshDecisions(probe.record)
    decided_ns = probe.decided_ns
    pauses = [fault for fault in absences(probe.case) if 0 <= fault.index < len(tried)]
    noticeable_ns = max(NOTICEABLE_GAPS * gap_ns, 2 * _longest_calm_wait_ns(decided_ns, pauses))
    waits_ns = [0]
    too_short = []
    for fault in pauses:
        fresh = finder.during(fault)
        ballots_ns = _new_ballots_ns(probe.record, fault)
        if ballots_ns and ballots_ns[0] - fault.start_ns > 2 * gap_ns:  # sooner, any new value may have caused it
            waits_ns.append(ballots_ns[0] - fault.start_ns)
        elif fresh and fresh[0].time_ns - fault.start_ns > noticeable_ns:
            waits_ns.append(fresh[0].time_ns - fault.start_ns)
        elif not fresh and not ballots_ns and decided_ns and decided_ns[-1] > fault.end_ns:
            too_short.append(tried[fault.index])
    return max(waits_ns), too_short


def _longest_calm_wait_ns(decided_ns: list[int], pauses: Sequence[InjectedFault]) -> int:
    """Proposers that compete wait for timeouts even while nobody is away."""
    waits_ns = [
        later_ns - earlier_ns
        for earlier_ns, later_ns in pairwise(decided_ns)
        if not any(earlier_ns <= fault.end_ns and later_ns >= fault.start_ns for fault in pauses)
    ]
    return median_high(sorted(waits_ns)[-3:]) if waits_ns else 0


def _new_ballots_ns(record: ConsensusRecord, fault: InjectedFault) -> list[int]:
    """When new ballots were promised during the fault, if a promise holds for all instances."""
    promises = [step for step in record.steps("promised") if not step.instance]
    old = {step.ballot for step in promises if step.time_ns <= fault.start_ns}
    return [step.time_ns for step in promises if step.ballot not in old and step.time_ns <= fault.end_ns]


def _retry_ns(probe: Observed) -> int:
    """The latency of the first value whose messages were dropped."""
    drop = probe.case.plan.faults[-1]
    start_ns = drop.at_ns or 0
    nodes = list(probe.record.declared.roles)
    for request in probe.record.requests:
        is_hit = start_ns <= request.time_ns < start_ns + drop.duration_ns
        if is_hit and named_nodes([nodes[request.node]]) == drop.target and request.learned_ns is not None:
            return request.learned_ns - request.time_ns
    return 0
