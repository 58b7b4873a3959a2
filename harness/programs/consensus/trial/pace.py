"""Measures the pace of a ``Consensus`` system in virtual time, so that the search can limit its waits.

One *probe run* takes each agent away in turn, until the others have decided new values. Meanwhile only they get
values. It then loses the messages in flight once. Its load slows down as time passes, so the same plan fits timeouts of
milliseconds and of minutes. If the others never go on, further runs try a pause and a kill instead of the partition.

A ``main()`` that restarts its agents undoes each kill, so no run would have to go on without one. Such a program may rely
on that. But if its other agents try to go on, and cannot, a further run demands that they do without the leader.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from itertools import pairwise
from statistics import quantiles
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.checks.facts import FINISHED_NOTE, note
from harness.programs.consensus.checkers.absent_agents import AbsentAgents
from harness.programs.consensus.checkers.crashed_agents import ALIVE_NOTE
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, record_of
from harness.programs.consensus.checkers.replaced_files import count_replaced_files
from harness.programs.consensus.checkers.tested_scope import scope_of
from harness.programs.consensus.strategy.program import can_restart
from harness.programs.consensus.strategy.stage_faults import PARTITION
from harness.programs.consensus.strategy.stop_events import DECIDED, REPLY
from harness.programs.consensus.strategy.time_scale import PATIENT_NS
from harness.programs.consensus.trial.failed_ballots import keep_failing
from harness.programs.consensus.trial.leader_change import has_replaced_leader
from harness.record.wire import WIRE
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.faults.partition import HELD, IN_FLIGHT, LOST
from nemesis.plan import MILLISECOND, SECOND, Pace, Plan
from nemesis.targets import majority_size
from nemesis.tolerance.fault_model import UDP, FaultModel, named_nodes
from nemesis.triggers import ordinal
from nemesis.triggers.printed_steps import STEP

SCENARIO = "measuring the pace"
SCRIPT_INSTANCES = 20
LEAST_GAP_NS = 10 * MILLISECOND
LATENCIES_PER_GAP = 5
SLOWING = 1 / 24
"""The time between two values, as a share of the time so far. It is also the error of a measured wait."""
ENOUGH_DECISIONS = 3
"""Fewer may have been under way when the agent left."""
LONGEST_ABSENCE_NS = PATIENT_NS + 30 * SECOND
SECOND_TRY_NS = 30 * SECOND
SLOW_ABSENCE_STARTS = 30
"""A slow program may need this many times as long for a takeover as for its first value."""
MAX_CALLS = 40_000
"""What the load of one run of the trial may cost, in system calls."""
QUICK_PROBE_CALLS = 16_000
"""A probe run may cost this much, and more only if the program's first value was slow."""
SECOND_TRY_SHARE = 0.5
"""A second try gets this share of the calls, because it either succeeds soon or not at all."""
POLL_NS = 500 * MILLISECOND
RETRY_WAIT_NS = 8 * SECOND
STALL_BUDGETS = 3
"""A run that should show a stall may cost as much as this many measurements, since it must outlast the recovery time."""
STALL_RECOVERIES = 1.25
"""It gets the calls for this many recovery times."""
_GONE_ON = f"{ordinal(ENOUGH_DECISIONS)} {DECIDED}"


class Observed(NamedTuple):
    """A finished run of the trial."""

    case: Case
    calls: int
    crashed_ns: int | None
    """When the first agent crashed."""

    @property
    def has_crashed(self) -> bool:
        return self.crashed_ns is not None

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
    def latency_ns(self) -> int:
        """The least of any value, because the others may have waited for the first election. 0 if none was learned."""
        requests = self.record.requests
        latencies_ns = [one.learned_ns - one.time_ns for one in requests if one.learned_ns is not None]
        if self.record.declared.has_clients and not requests:
            changes = (call for call in self.case.calls if call.type == "ok" and not self.case.is_read(call))
            latencies_ns = [call.ret_ns - call.call_ns for call in changes if call.ret_ns]
        return min(latencies_ns, default=0)

    def can_afford(self, duration_ns: int) -> bool:
        """Whether a run of this length is cheap enough, even if it is as busy as this one."""
        return self.calls * duration_ns / self.length_ns <= MAX_CALLS


Run = Callable[[Plan], Observed | None]
"""It returns None if the measurements must end."""


def measure_pace(calm: Observed, model: FaultModel, max_rate: float, run: Run) -> Pace:
    """``calm``: the run without faults."""
    record = calm.record
    if not calm.decided_ns:
        return Pace()
    start_ns = max(MILLISECOND, calm.decided_ns[0])  # a leader may decide a no-op before the load, and 0 means unknown
    pace = Pace(_rounded(start_ns), _rounded(calm.latency_ns), reaction_ns=_rounded(_reaction_ns(calm)))
    pace = replace(pace, forked=_forked(calm, model), streams_only=_uses_only_streams(calm))
    if not record.declared.has_load:
        pace = replace(pace, script_ns=_rounded(calm.decided_ns[:SCRIPT_INSTANCES][-1]))
    is_short = not record.declared.has_load and len(calm.decided_ns) < SCRIPT_INSTANCES
    if record.declared.single_decree or is_short:  # it cannot show whether the others go on
        return pace
    gap_ns = max(LEAST_GAP_NS, LATENCIES_PER_GAP * pace.latency_ns, int(SECOND / max_rate))
    for removal in _removals(model):
        budget = SECOND_TRY_SHARE if pace.waited_ns else 1
        probe = run(_probe_plan(calm, gap_ns, list(_probe_faults(calm, model, pace, removal)), budget))
        if probe is None:
            return replace(pace, is_partial=not pace.waited_ns)
        pace = _with_probe(pace, probe, removal)
        if probe.has_crashed:  # further runs would only meet the same crash
            return replace(pace, is_partial=not pace.takeover_ns and not pace.waited_ns)
        if pace.forked and can_restart(model) and _has_tried_in_vain(probe):
            run(_plan_without_leader(calm, gap_ns, pace))
        if pace.removal or not pace.waited_ns:
            if pace.removal != "kill" and "kill" in _removals(model) and _has_stalled(probe):
                with_kill = _probe_plan(calm, gap_ns, list(_probe_faults(calm, model, pace, "kill")))
                run(_outlasting_recovery(with_kill, probe))
            break
    return pace


def _has_stalled(probe: Observed) -> bool:
    """Whether the others learned too little without an agent. Their votes may still have shown a takeover."""
    return bool(_stalled_absences(probe))


def _stalled_absences(probe: Observed) -> list[InjectedFault]:
    planned = probe.case.plan.faults
    absences = (fault for fault in Recording(probe.case).faults if fault.index >= 0 and planned[fault.index].until)
    return [absence for absence in absences if len(_decided_without_ns(probe, absence)) < ENOUGH_DECISIONS]


def _has_tried_in_vain(probe: Observed) -> bool:
    """Whether the other agents of one program went on voting or campaigning without one, but learned too little."""
    record = probe.record
    promises = record.steps("promised")
    acceptors = record.declared.acceptors or len(record.agents_like(promises + record.steps("accepted")))
    quorum = acceptors - (record.declared.vote_quorum or majority_size(acceptors)) + 1
    for absence in _stalled_absences(probe):
        pids = {hit.process.pid for hit in AbsentAgents(probe.case).hits if hit.fault == absence.index}
        has_chosen = len(_chosen_without_ns(probe, absence)) >= ENOUGH_DECISIONS
        if pids and (has_chosen or keep_failing(promises, pids, quorum, range(absence.start_ns, absence.end_ns))):
            return True
    return False


def _rounded(number: int) -> int:
    """To two significant digits."""
    return round(max(0, number), 2 - len(str(max(0, number))))


def _forked(calm: Observed, model: FaultModel) -> int:
    if not model.is_one_program:
        return 0
    alive = max(map(len, note(calm.case, ALIVE_NOTE).values()), default=0)
    return alive or max(0, len({line.pid for line in calm.record.logs.unsorted()}) - 1)


def _uses_only_streams(calm: Observed) -> bool:
    transports = scope_of(calm.case).transports
    return transports is not None and UDP not in transports


def _reaction_ns(calm: Observed) -> int:
    """From a node's latest message to its vote, or else to its decision. Most steps are quicker than this."""
    arrivals_ns = defaultdict(list)
    for kind, _, arrived_ns, *rest in msgspec.json.Decoder().decode_lines(
        (calm.case.run.directory / WIRE).read_bytes()
    ):
        if kind == "message" and arrived_ns is not None:
            _, receiver, *_ = rest
            arrivals_ns[receiver].append(arrived_ns - calm.case.started_ns)
    for times_ns in arrivals_ns.values():
        times_ns.sort()
    waits_ns = [_longest_sync_ns(calm)] * 2
    for step in calm.record.steps("accepted") or calm.record.decisions:
        times_ns = arrivals_ns[step.line.node]
        if earlier := bisect_right(times_ns, step.time_ns):
            waits_ns.append(step.time_ns - times_ns[earlier - 1])
    *_, upper_quartile_ns = quantiles(waits_ns, method="inclusive")
    return max(int(upper_quartile_ns), waits_ns[0])


def _longest_sync_ns(calm: Observed) -> int:
    rows = msgspec.json.Decoder().decode_lines((calm.case.run.directory / WIRE).read_bytes())
    return max((ended_ns - began_ns for kind, began_ns, ended_ns, *_ in rows if kind == "sync"), default=0)


# -- the probe run


def _removals(model: FaultModel) -> list[str]:
    removals = [PARTITION] if model.in_flight else []
    if "pause" in model.kinds and not model.is_one_program:
        removals.append("pause")
    if "kill" in model.kinds and can_restart(model) and not model.is_one_program:
        removals.append("kill")
    return removals


def _probe_faults(calm: Observed, model: FaultModel, pace: Pace, removal: str) -> Iterator[Fault]:
    if model.is_one_program:  # a link fault lets the tracer see who writes to whom
        yield Fault("delay", "all", 0, duration_ns=UNTIL_THE_END, params={"delay_ns": 1, "jitter_ns": 0, "way": WITHIN})
    targets = _absent_agents(calm, model, removal)
    limit_ns = max(SECOND_TRY_NS if pace.waited_ns else LONGEST_ABSENCE_NS, SLOW_ABSENCE_STARTS * pace.start_ns)
    for episode, target in enumerate(targets, 1):
        params = {IN_FLIGHT: model.in_flight[0]} if removal == PARTITION else {}
        fault = Fault(removal, target, trigger=DECIDED, until=_GONE_ON, duration_ns=limit_ns, episode=episode)
        # A kill tells the others at once, so they must go on even if their calls have no timeout.
        yield replace(fault, params=params, must_serve=removal == "kill")
    if removal == PARTITION and LOST in model.in_flight and not model.is_one_program:
        length_ns = 2 * pace.latency_ns + MILLISECOND
        loss = Fault(PARTITION, "all", trigger=REPLY, duration_ns=length_ns, params={IN_FLIGHT: LOST})
        yield replace(loss, episode=len(targets) + 1)


def _absent_agents(calm: Observed, model: FaultModel, removal: str) -> list[str]:
    """Each node that takes values, if the others may go on without it. The first learner goes first: it often leads."""
    if model.is_one_program:
        voters = {step.line.pid for step in calm.record.steps("accepted")}
        plays_all_roles = voters == {step.line.pid for step in calm.record.decisions} and len(voters) > 1
        return [STEP + "proposer", "leader" if plays_all_roles else STEP + "proposer"]
    learned_first = Counter(first.evidence.line.node for first in calm.record.values.first.values())
    nodes = [node for node in model.takers or model.nodes if model.may_be_absent(model.role_of(node))]
    targets = [named_nodes([node]) for node in sorted(nodes, key=lambda node: -learned_first[node])]
    return [STEP + "proposer"] if removal == "kill" and targets else targets


def _probe_plan(observed: Observed, gap_ns: int, faults: list[Fault], budget: float = 1) -> Plan:
    """``budget``: a factor on what the run may cost."""
    calm = observed.case.plan
    has_clients = observed.record.declared.has_clients
    first_election_calls = observed.calls * max(0, observed.decided_ns[0]) // observed.length_ns
    calls = min(MAX_CALLS, max(QUICK_PROBE_CALLS, SLOW_ABSENCE_STARTS * first_election_calls))
    return replace(
        calm,
        strategy=SCENARIO,
        faults=tuple(replace(fault, scenario=SCENARIO) for fault in faults),
        duration_ns=max(fault.duration_ns for fault in faults) if faults else gap_ns,
        workload=replace(calm.workload, rate=SECOND / gap_ns, slows_down=SLOWING, stand_ins=has_clients),
        timing=replace(calm.timing, operation_timeout_ns=max(calm.timing.operation_timeout_ns, RETRY_WAIT_NS)),
        virtual=replace(calm.virtual, poll_ns=POLL_NS, max_calls=int(budget * calls) + first_election_calls),
    )


def _plan_without_leader(calm: Observed, gap_ns: int, pace: Pace) -> Plan:
    """A partition leaves no lock of a Queue taken, as a pause might."""
    limit_ns = max(LONGEST_ABSENCE_NS, SLOW_ABSENCE_STARTS * pace.start_ns)
    cut = Fault(PARTITION, "leader", trigger=DECIDED, until=_GONE_ON, duration_ns=limit_ns, episode=1)
    plan = _probe_plan(calm, gap_ns, [replace(cut, params={IN_FLIGHT: HELD}, must_serve=True)])
    return replace(plan, virtual=replace(plan.virtual, max_calls=plan.virtual.max_calls + STALL_BUDGETS * MAX_CALLS))


def _outlasting_recovery(plan: Plan, stalled: Observed) -> Plan:
    """Give the plan the calls that a stall needs to count, if it is as busy as the earlier one."""
    needed = int(STALL_RECOVERIES * plan.settle_ns * stalled.calls / stalled.length_ns)
    calls = max(plan.virtual.max_calls, min(needed, STALL_BUDGETS * MAX_CALLS))
    return replace(plan, virtual=replace(plan.virtual, max_calls=calls))


def _with_probe(pace: Pace, probe: Observed, removal: str) -> Pace:
    planned = probe.case.plan.faults
    faults = [fault for fault in Recording(probe.case).faults if fault.index >= 0 and planned[fault.index].episode]
    waits_ns, in_vain_ns, survived = [], [], []
    for fault in faults:
        during_ns = _decided_without_ns(probe, fault)
        if len(during_ns) < ENOUGH_DECISIONS:  # a takeover after which nothing is learned is a stall, and not slowness
            during_ns = _chosen_without_ns(probe, fault)[:ENOUGH_DECISIONS]
        if planned[fault.index].until is None:
            pace = replace(pace, retry_ns=_rounded(_retry_ns(probe, fault)))
        elif len(during_ns) >= ENOUGH_DECISIONS:
            waits_ns.append(max(later - earlier for earlier, later in pairwise([fault.start_ns, *during_ns])))
            survived.append(fault)
        elif not probe.has_ended and (probe.crashed_ns is None or probe.crashed_ns > fault.end_ns):
            in_vain_ns.append(fault.end_ns - fault.start_ns)
    pace = replace(pace, renames=pace.renames or count_replaced_files(probe.case) > 0)
    if waits_ns and max(waits_ns) >= max(in_vain_ns, default=0):
        pace = replace(pace, replaced_leader=has_replaced_leader(probe.record, survived))
        return replace(pace, takeover_ns=_rounded(max(waits_ns)), removal=removal, waited_ns=0)
    return replace(pace, waited_ns=max([pace.waited_ns, *map(_rounded, in_vain_ns)]))


def _absent_nodes(probe: Observed, absence: InjectedFault) -> tuple[str, ...]:
    """The node of one program stays, and only one of its agents leaves."""
    return absence.nodes if probe.case.plan.cluster.nodes > 1 else ()


def _decided_without_ns(probe: Observed, absence: InjectedFault) -> list[int]:
    """When the other nodes decided new instances. A node that is cut off may go on printing its own."""
    absent = _absent_nodes(probe, absence)
    firsts = (first.evidence for first in probe.record.values.first.values())
    times_ns = sorted(first.time_ns for first in firsts if first.line.node not in absent)
    return [time_ns for time_ns in times_ns if absence.start_ns < time_ns <= absence.end_ns]


def _chosen_without_ns(probe: Observed, absence: InjectedFault) -> list[int]:
    """When a majority of the acceptors voted alike in new instances."""
    votes = probe.record.steps("accepted")
    quorum = probe.record.declared.vote_quorum or majority_size(len(probe.record.agents_like(votes)))
    absent = _absent_nodes(probe, absence)
    voters = defaultdict(set)
    chosen_ns: dict[str, int] = {}
    for vote in votes:
        if absence.start_ns < vote.time_ns <= absence.end_ns and vote.line.node not in absent:
            voters[vote.instance, vote.ballot].add(vote.agent)
            if len(voters[vote.instance, vote.ballot]) == quorum:
                chosen_ns.setdefault(vote.instance, vote.time_ns)
    return sorted(chosen_ns.values())


def _retry_ns(probe: Observed, loss: InjectedFault) -> int:
    """How long the values that were under way at the loss were held up."""
    requests = (request for request in probe.record.requests if request.time_ns <= loss.end_ns)
    return max(((request.learned_ns or 0) - loss.start_ns for request in requests), default=0)
