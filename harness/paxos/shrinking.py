"""Shrinking tactics for the Paxos simulator, which can also reduce the cluster and turn times into triggers.

* With a planted bug, the correct code must pass every accepted plan. Otherwise the failure is not due to that bug.
* A candidate that hangs or cannot be run is rejected.

Each link and fault has its own random stream. Even so, leaving out a fault changes everything after it, because another
agent leads. A bug that depends on timing then disappears, and only other seeds bring it back.
"""

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.errors import NOT_THE_TESTED_CODE
from harness.failures.reproducing.runner import HANG_S, Attempt, Begun, Best, Move, Moves, Runner, first_of_each_rule
from harness.failures.reproducing.shrinking.moves import (
    FEW_FAULTS,
    drop_early_faults,
    in_order,
    leave_out_faults,
    simpler_faults,
    sweep,
    with_fault,
    without_one_fault,
)
from harness.host.time_limit import Hang, time_limit
from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.simulated_run import own_checks, violations_of
from harness.paxos.step_shrinking import reduce_steps
from nemesis.draws import Draw, below, between, choice, sample, stream
from nemesis.faults import ALL_CLIENTS, Fault
from nemesis.plan import MILLISECOND, Plan, members
from nemesis.plan.variations import variation
from nemesis.triggers import SIMULATOR_ONLY, WATCHABLE, ordinal, parse_trigger
from paxos_impl.mutants.registry import MutantError
from paxos_impl.parts import CORRECT

TRIGGER_KINDS = ("leader", "prepare", "promised", "propose", "accepted", "chosen", "applied", "snapshot", "installed")
"""Events that are useful in a trigger, the most informative first."""
TRIGGER_COUNT_MAX = 20
"""A trigger such as "84th applied" explains no more than a timestamp does, so higher counts are not used."""
RECENT_EVENTS = 12
"""A trigger names one of this many events before the fault."""
ROUNDS = 2
"""Each smaller plan is a different run, in which something else may be simplified. A third round rarely helps."""
MANY_FAULTS = 5
VARIATION_TIMEOUTS = 4
"""A shrunk plan ends at its violation, so a variation runs longer by this many election timeouts."""
LEAVE_OUT_REPLAYS = 30
SEARCH_REPLAYS = 20
PATIENT_REPLAYS = 150
"""The replay budget of the random search for rare bugs, where leaving out faults did not help."""
SEARCHED_FAULTS = 8
"""The random search picks from this many of the latest faults."""
CANDIDATE_S = 5.0
"""A candidate may take this much real time, plus ``CANDIDATE_TIMES`` multiplied by the duration of the first replay."""
CANDIDATE_TIMES = 20


class _Event(NamedTuple):
    time_ns: int
    kind: str
    agent: str


class SimulatorTactics:
    """Implements ``harness.failures.reproducing.runner.Tactics``.

    ``best`` holds the smallest failing plan so far and, in ``last``, its run. A *move* is a label and a candidate plan.
    """

    tries = 1
    final_runs = 0
    measured_runs = 30

    def __init__(self, *, as_recorded: bool = False) -> None:
        self._as_recorded = as_recorded
        self._limit_s: float | None = None

    def attempt(self, runner: Runner, plan: Plan, scratch: Path) -> Attempt:
        began_s = time.monotonic()
        attempt = self._simulate(plan)
        if self._limit_s is None:  # the first replay sets the time limit for all candidates
            self._limit_s = min(HANG_S, CANDIDATE_S + CANDIDATE_TIMES * (time.monotonic() - began_s))
        return attempt

    def confirms(self, best: Best, candidate: Plan) -> bool:
        """Whether the candidate passes without its planted bug."""
        if candidate.mutant is None:
            return True
        best.count_replay()
        return not self._simulate(candidate, clean=True).rule

    def _simulate(self, plan: Plan, *, clean: bool = False) -> Attempt:
        limit_s = self._limit_s or HANG_S
        try:
            with time_limit(limit_s):
                parts = CORRECT if clean else None
                simulation = Simulation(
                    plan, parts=parts, as_recorded=self._as_recorded, stop_at_first=True, record=bool(plan.checkers)
                )
                run = simulation.run()
                run.violations = run.violations or violations_of(run, own_checks(plan, run))
        except Hang:
            return Attempt("harness/hang", f"the schedule did not end within {limit_s:g} s of running time")
        except (*NOT_THE_TESTED_CODE, MutantError):
            raise
        except (Exception, SystemExit) as error:
            if clean or plan.mutant is None:
                raise
            return Attempt("harness/raised", f"{type(error).__name__}: {error}")
        invoked = sum(row.type == "invoke" for row in simulation.observer.history)
        begun = {
            row.fault: Begun(row.time_ns, row.targets, simulation.nemesis.leader_at[row.fault])
            for row in run.faults
            if row.edge == "begin" and row.is_planned
        }
        if not run.violations:
            return Attempt("", "", begun=begun)
        first = run.violations[0]
        crashes = [violation for violation in run.violations if violation.rule.startswith("crash/")]
        violations = first_of_each_rule([first, *(crash for crash in crashes[:1] if crash.time_ns < first.time_ns)])
        return Attempt(first.rule, first.sentence, first.time_ns, run.healed_ns, invoked, begun, violations)

    def variation(self, plan: Plan, number: int) -> Plan:
        varied = variation(plan, number, strength=0.5)
        duration_ns = varied.duration_ns + VARIATION_TIMEOUTS * plan.timing.election_timeout_ns
        # Shrinking may have cut the time to recover down to what one seed needs.
        settle_ns = plan.settle_ns and max(plan.settle_ns, Plan().settle_ns)
        return replace(varied, duration_ns=duration_ns, settle_ns=settle_ns)

    def reduce(self, best: Best) -> None:
        """Cut what follows the violation, keep the latest faults, leave out groups of faults, and simplify the rest."""
        if best.plan.steps:
            reduce_steps(best)
            return
        draw = stream(f"{best.plan.seed}/shrink")
        sweep(best, _cut_after_violation)
        drop_early_faults(best)
        self._search(best, draw, SEARCH_REPLAYS)
        leave_out_faults(best, LEAVE_OUT_REPLAYS)
        self._search(best, draw, PATIENT_REPLAYS)
        sweep(best, _cut_after_violation)
        for _ in range(ROUNDS):
            helped = [sweep(best, moves) for moves in self.simplifications()]
            sweep(best, _cut_after_violation)
            if not any(helped):
                return
            if len(best.plan.faults) > FEW_FAULTS:
                break
        sweep(best, without_one_fault)

    def _search(self, best: Best, draw: Draw, replays: int) -> None:
        """While many faults remain, look for a few of them that fail under another seed."""
        last_replay = best.replays + replays

        def candidates() -> Iterator[Plan]:
            while best.replays < last_replay:
                plan = self.random_candidate(best, draw)
                if plan is None:
                    return
                yield plan

        while len(best.plan.faults) > MANY_FAULTS:
            if best.take_first(candidates()) is None:
                return

    def random_candidate(self, best: Best, draw: Draw) -> Plan | None:
        """A plan that keeps only a few of the latest faults, moved near the start, or one that drops a few faults."""
        latest = in_order(best)[-SEARCHED_FAULTS:]
        if len(latest) < 2:
            return None
        count = between(draw, 1, min(FEW_FAULTS, len(latest) - 1))
        if draw() < 0.4:
            return _without_some_faults(best, draw)
        # Half of the time, keep the very last faults: the cause is usually close to the violation.
        chosen = latest[-count:] if draw() < 0.5 else sorted(sample(draw, latest, count))
        return _moved_to_start(best, chosen, draw)

    def simplifications(self) -> Sequence[Moves]:
        return (without_one_fault, _smaller_runs, simpler_faults, _triggers_to_times, self._triggers)

    def _triggers(self, best: Best) -> Iterator[Move]:
        """Replace each fault's time by a trigger on the event just before it."""
        if not any(fault.at_ns is not None for fault in best.plan.faults):
            return
        happened = self._events(best)
        for index, fault in enumerate(best.plan.faults):
            if fault.at_ns is None or index not in best.last.begun:
                continue
            before = [event for event in happened if event.time_ns <= best.last.begun[index].time_ns]
            for trigger in _trigger_candidates(before)[:2]:
                yield f"{index} {trigger}", with_fault(best.plan, index, replace(fault, at_ns=None, trigger=trigger))

    def _events(self, best: Best) -> list[_Event]:
        """Return every event that a trigger could name, in order."""
        best.count_replay()
        try:
            with time_limit(self._limit_s or HANG_S):
                run = Simulation(best.plan, record=True, stop_at_first=True).run()
        except Hang:
            return []
        assert run.recording is not None
        events = [
            _Event(row.time_ns, row.kind, agent)
            for (agent, _), rows in run.recording.events.items()
            for row in rows
            if row.kind in WATCHABLE
        ]
        return sorted(events, key=lambda event: event.time_ns)


def _cut_after_violation(best: Best) -> Iterator[Move]:
    """Yield plans that end at the violation, since what comes later cannot have caused it."""
    plan = best.plan
    last = best.last
    if best.last.rule.startswith("liveness/"):
        ends_ns = [begun.time_ns + max(plan.faults[index].duration_ns, 0) for index, begun in last.begun.items()]
        quiet_ns = max(ends_ns, default=0) + plan.timing.election_timeout_ns
        if quiet_ns < plan.duration_ns:
            yield "short", replace(plan, duration_ns=quiet_ns)
    elif last.time_ns:
        end_ns = min((last.time_ns // MILLISECOND + 1) * MILLISECOND, plan.duration_ns)
        begun_before = sorted(index for index, begun in last.begun.items() if begun.time_ns <= last.time_ns)
        kept = tuple(plan.faults[index] for index in begun_before)
        ended = replace(plan, duration_ns=end_ns, final_power_cut=False)
        if not last.healed_ns:
            yield "all", replace(ended, faults=kept, settle_ns=0)
            yield "end", replace(ended, settle_ns=0)
        else:
            settle_ns = min(plan.settle_ns, 5 * plan.timing.election_timeout_ns)
            yield "all", replace(ended, faults=kept, settle_ns=settle_ns)
            yield "faults", replace(plan, faults=kept)
            yield "end", replace(plan, duration_ns=end_ns, settle_ns=settle_ns)
    if plan.final_power_cut:
        yield "power", replace(plan, final_power_cut=False)


def _without_some_faults(best: Best, draw: Draw) -> Plan:
    faults = best.plan.faults
    out = sample(draw, range(len(faults)), between(draw, 1, 3))
    kept = tuple(fault for index, fault in enumerate(faults) if index not in out)
    return replace(best.plan, faults=kept, seed=best.plan.seed + 1 + below(draw, 1_000_000))


def _moved_to_start(best: Best, chosen: list[int], draw: Draw) -> Plan:
    """Keep only the chosen faults, move them to just after the first election, and target the nodes by their role."""
    plan = best.plan
    begun = best.last.begun
    unit_ns = plan.timing.election_timeout_ns
    first_ns = min(begun[index].time_ns for index in chosen)
    shift_ns = max(0, first_ns - between(draw, 2, 5) * unit_ns)
    faults = []
    for index in chosen:
        fault = plan.faults[index]
        at_ns = begun[index].time_ns - shift_ns
        targeted = _targeted_by_role(best, fault, begun[index], draw)
        faults.append(replace(targeted, at_ns=at_ns // MILLISECOND * MILLISECOND, trigger=None))
    end_ns = plan.duration_ns - shift_ns + 2 * unit_ns
    seed = plan.seed + 1 + below(draw, 1_000_000)
    return replace(plan, faults=tuple(faults), duration_ns=end_ns, seed=seed)


def _targeted_by_role(best: Best, fault: Fault, begun: Begun, draw: Draw) -> Fault:
    if not begun.targets or fault.target in ("leader", "one", "minority", "majority", "all", "others"):
        return fault
    if begun.targets == (begun.leader,):
        return replace(fault, target="leader")
    if fault.target == "it":
        role = dict(members(best.plan.cluster))[begun.targets[0]]
        return replace(fault, target=choice(draw, ("leader", f"role:{role}")))
    return fault


def _smaller_runs(best: Best) -> Iterator[Move]:
    plan = best.plan
    cluster = plan.cluster
    workload = plan.workload
    least = replace(workload, clients=1, keys=1)
    if workload != least:
        yield "least", replace(plan, workload=least)
    yield from _earlier(best)
    if cluster.deployment == "collapsed" and cluster.nodes > 3:
        yield "nodes", replace(plan, cluster=replace(cluster, nodes=3))
    if cluster.deployment == "classic":
        if cluster.acceptors > 3:
            yield "acceptors", replace(plan, cluster=replace(cluster, acceptors=3))
        if cluster.learners > 1:
            yield "learners", replace(plan, cluster=replace(cluster, learners=1))
    yield from _lighter_loads(best)


def _lighter_loads(best: Best) -> Iterator[Move]:
    plan = best.plan
    workload = plan.workload
    for clients in (1, 2):
        if clients < workload.clients:
            yield f"clients {clients}", replace(plan, workload=replace(workload, clients=clients))
    if workload.malformed:
        yield "malformed", replace(plan, workload=replace(workload, malformed=0.0))
    if workload.keys > 1:
        yield "keys", replace(plan, workload=replace(workload, keys=1))
    for f in ("write", "read", "append"):
        if f in workload.mix and len(workload.mix) > 1:
            yield f"only {f}", replace(plan, workload=replace(workload, mix={f: 1.0}))
    for operations in (1, 3, 10, best.last.operations):
        if not workload.operations or operations < workload.operations:
            yield f"operations {operations}", replace(plan, workload=replace(workload, operations=operations))
    if plan.client_links_faulty and all(fault.params.get("peer") != ALL_CLIENTS for fault in plan.faults):
        yield "clients' links", replace(plan, client_links_faulty=False)


def _earlier(best: Best) -> Iterator[Move]:
    """Remove the quiet time before the first fault."""
    plan = best.plan
    times = [fault.at_ns for fault in plan.faults if fault.at_ns is not None]
    if not times or len(times) < len(plan.faults):
        return
    for timeouts in (2, 4):
        shift_ns = min(times) - timeouts * plan.timing.election_timeout_ns
        if shift_ns > 0:
            moved = tuple(replace(fault, at_ns=(fault.at_ns or 0) - shift_ns) for fault in plan.faults)
            shorter = replace(plan, faults=moved, duration_ns=plan.duration_ns - shift_ns)
            yield from ((f"earlier {timeouts}/{step}", replace(shorter, seed=plan.seed + step)) for step in (0, 1))


def _triggers_to_times(best: Best) -> Iterator[Move]:
    """Replace ``would_forget`` triggers by their times, because processes in real time cannot detect that event."""
    for index, fault in enumerate(best.plan.faults):
        begun = best.last.begun.get(index)
        if fault.trigger is None or begun is None or parse_trigger(fault.trigger).kind not in SIMULATOR_ONLY:
            continue
        # Add 1 ns, so that the fault follows the sync at which ``would_forget`` fired.
        target = f"agent:{','.join(begun.targets)}" if fault.target == "it" else fault.target
        timed = replace(fault, trigger=None, at_ns=begun.time_ns + 1, target=target)
        yield str(index), with_fault(best.plan, index, timed)


def _trigger_candidates(before: list[_Event]) -> list[str]:
    """Return the triggers that name the latest events before a fault, the rarest first."""
    counts: dict[str, int] = {}
    latest_agent = {kind: agent for _, kind, agent in before[-RECENT_EVENTS:]}
    occurrences = Counter((kind, agent) for _, kind, agent in before)
    for kind in TRIGGER_KINDS:
        if kind not in latest_agent:
            continue
        agent = latest_agent[kind]
        count = occurrences[kind, agent]
        if count <= TRIGGER_COUNT_MAX:
            nth = "first" if count == 1 else ordinal(count)
            counts[f"{nth} agent {agent} {kind}"] = count
    return sorted(counts, key=lambda trigger: counts[trigger])
