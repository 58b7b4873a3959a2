"""Measure whether throughput and latency return to their earlier level after a fault.

The fault log divides a run into *phases*, in each of which the same faults are active. A phase is compared with the
first one that had the same faults, so a lasting limit such as a throttle is part of both. The comparison begins once
the backlog could have drained and a grace period has passed. Operations count at the time when they were due, and
their latency includes the wait for a free client.

The simulator confirms a violation with a control run that has a quarter more load and no short fault. That run must
serve well, which rules out a cluster that has no capacity to spare, or that slows down anyway. The rule applies to
plans with `timing.adaptive` that last at least 40 election timeouts. Their lasting faults must be a `throttle`, `delay`
or `slow_sync` of all nodes.
"""

from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.case import Case
from harness.record.periods import Period
from harness.record.quantiles import quantile
from harness.record.unstarted import unstarted_times_ns
from harness.text.times import span
from nemesis.faults import Fault, Trait, fault_params, kinds_with
from nemesis.faults.verify import VERIFY

GRACE_TIMEOUTS = 10
WINDOW_TIMEOUTS = 10
HIGHEST_UTILIZATION = 0.8
MIN_OPERATIONS = 30
"""A window with fewer operations says too little."""
IRREVERSIBLE = kinds_with(Trait.IRREVERSIBLE | Trait.RUNS_ACTION)
"""After one of these faults, the cluster need not be what it was."""
KEY = "service_return"
"""The key of the conclusion in a check's stats, and in the simulator's last note."""


class Goal(NamedTuple):
    grace_ns: int
    window_ns: int
    utilization: float = HIGHEST_UTILIZATION
    """The share of the capacity that the load uses. The rest drains the backlog."""
    throughput_share: float = 0.95
    latency_factor: float = 1.5
    """Three quarters of the operations must take at most this many times the earlier 90th percentile."""
    latency_slack_ns: int = 0
    fewest_windows: int = 1
    baseline_windows: int = 1
    """The earlier level is measured over at most this many windows."""
    healthy_share: float = 0.98
    """The share of the operations that must have succeeded before the fault."""


def goal_for(election_timeout_ns: int, utilization: float = HIGHEST_UTILIZATION) -> Goal:
    return Goal(GRACE_TIMEOUTS * election_timeout_ns, WINDOW_TIMEOUTS * election_timeout_ns, utilization)


class Service(NamedTuple):
    """The outcomes of the operations that were due in a period."""

    period: Period
    due: int
    latencies_ns: list[int]
    """The latencies of those that succeeded, in ascending order."""
    per_second: float
    """The rate of successes in the period, including those of the backlog."""

    @property
    def served_share(self) -> float:
        return len(self.latencies_ns) / max(1, self.due)

    def latency_ns(self, at: float) -> int:
        return quantile(self.latencies_ns, at) if self.latencies_ns else 0

    def shortfall(self, before: Service, goal: Goal) -> str:
        """Return "throughput" or "latency" if that is worse than the goal allows, or else ""."""
        if self.served_share < goal.throughput_share * before.served_share:
            return "throughput"
        if self.latency_ns(0.75) > goal.latency_factor * before.latency_ns(0.9) + goal.latency_slack_ns:
            return "latency"
        return ""

    def __str__(self) -> str:
        details = f"{len(self.latencies_ns):,} of the {self.due:,} due then"
        if self.latencies_ns:
            details += f", p75 {span(self.latency_ns(0.75))}"
        return f"{self.per_second:,.0f} operations/s succeeded ({details})"


class Demand:
    """All operations that were due, including those that never started."""

    def __init__(self, case: Case) -> None:
        self._due_ns = sorted(
            [call.intended_ns or call.call_ns for call in case.calls] + unstarted_times_ns(case.faults)
        )
        served = (call for call in case.calls if call.type == "ok")
        self._served = sorted((call.intended_ns or call.call_ns, call.ret_ns or 0) for call in served)
        self._answered_ns = sorted(answered_ns for _, answered_ns in self._served)

    def service(self, period: Period) -> Service:
        begin_ns, end_ns = period
        due = bisect_left(self._due_ns, end_ns) - bisect_left(self._due_ns, begin_ns)
        served = self._served[bisect_left(self._served, (begin_ns,)) : bisect_left(self._served, (end_ns,))]
        latencies_ns = sorted(answered_ns - due_ns for due_ns, answered_ns in served)
        answered = bisect_left(self._answered_ns, end_ns) - bisect_left(self._answered_ns, begin_ns)
        return Service(period, due, latencies_ns, per_second=1e9 * answered / (end_ns - begin_ns))


class Phase(NamedTuple):
    begin_ns: int
    end_ns: int
    active: frozenset[int]
    """The indexes of the plan's faults that are active."""


class Comparison(NamedTuple):
    goal: Goal
    phase: Phase
    before: Service
    after: list[Service]
    """Consecutive windows, from the end of the grace period to the end of the phase."""

    @property
    def shortfalls(self) -> list[str]:
        return [window.shortfall(self.before, self.goal) for window in self.after]

    @property
    def stayed_degraded(self) -> bool:
        return all(self.shortfalls)

    def describe(self, window: Service) -> str:
        begin_s, end_s = ((time_ns - self.phase.begin_ns) / 1e9 for time_ns in window.period)
        return f"{begin_s:.1f} to {end_s:.1f} s after the fault had ended, {window}; before it, {self.before}"

    def describe_failure(self) -> str:
        return f"{self.shortfalls[-1]} did not return to its earlier level: {self.describe(self.after[-1])}"


class Comparisons(NamedTuple):
    made: list[Comparison]
    why_none: str = ""


def compare_service(case: Case, goal: Goal, load: Period) -> Comparisons:
    """Compare the service before and after the faults. ``load``: when the load was constant, on the record's clock."""
    rate = case.plan.workload.rate
    if not rate:
        return Comparisons([], "the load has no fixed rate")
    # Arrivals vary, and each client needs one operation to find a new leader.
    operations = max(1.3 * MIN_OPERATIONS, case.plan.workload.clients)
    goal = goal._replace(window_ns=max(goal.window_ns, int(1e9 * operations / rate)))
    margin_ns = goal.window_ns // 10  # what ends a phase also hits the operations in flight
    phases = list(_phases(case, load))
    why = f"no temporary fault followed {span(goal.window_ns)} of steady load"
    made = []
    demand = None
    for baseline, phase, drained_ns in _returns(case, phases, goal):
        deadline_ns = drained_ns + goal.grace_ns
        windows = _windows(deadline_ns, phase.end_ns - margin_ns, goal.window_ns)
        if len(windows) < goal.fewest_windows:
            needed_s = (deadline_ns + goal.fewest_windows * goal.window_ns + margin_ns - phase.begin_ns) / 1e9
            why = f"that needs {needed_s:.1f} s of undisturbed load after the fault"
            continue
        demand = demand or Demand(case)
        since_ns = max(baseline.begin_ns, baseline.end_ns - goal.baseline_windows * goal.window_ns)
        before = demand.service((since_ns, baseline.end_ns - margin_ns))
        after = [service for service in map(demand.service, windows) if service.due >= MIN_OPERATIONS]
        if before.served_share < goal.healthy_share:
            why = f"even before the fault, only {before}"
        elif before.due < MIN_OPERATIONS or len(after) < goal.fewest_windows:
            why = "too few operations were due"
        else:
            made.append(Comparison(goal, phase, before, after))
    return Comparisons(made, "" if made else why)


def conclusion(doubt: str) -> str:
    """A clause for the summary of a check that has found no lasting degradation."""
    return f"return to the earlier service not judged ({doubt})" if doubt else "the service did not stay degraded"


def drain_ns(outage_ns: int, utilization: float) -> int:
    """How long the spare capacity needs for the work that arrived during an outage."""
    return int(outage_ns * utilization / (1 - utilization))


def lingering_ns(fault: Fault) -> int:
    """How long after its end a fault can still hold back a message or a sync."""
    params = fault_params(fault)
    return sum(int(params.get(name, 0)) for name in ("delay_ns", "jitter_ns", "queue_ns"))


def _phases(case: Case, load: Period) -> Iterator[Phase]:
    begin_ns, end_ns = load
    active: frozenset[int] = frozenset()
    for row in case.faults:
        if not row.is_planned or row.edge == "note" or row.kind == VERIFY or row.time_ns >= end_ns:
            continue
        if row.kind in IRREVERSIBLE:
            end_ns = row.time_ns
            break
        if row.time_ns >= begin_ns:
            yield Phase(begin_ns, row.time_ns, active)
            begin_ns = row.time_ns
        active = active | {row.fault} if row.edge == "begin" else active - {row.fault}
    yield Phase(begin_ns, end_ns, active)


def _drained_ns(case: Case, between: list[Phase], phase: Phase, goal: Goal, drained_ns: int) -> int:
    """When the backlog could have drained, if nothing was served in the phases ``between``.

    ``drained_ns`` is that time for the backlog of earlier phases.
    """
    further = {index for earlier in between for index in earlier.active - phase.active}
    faults = [case.plan.faults[index] for index in further if index < len(case.plan.faults)]
    begin_ns = between[0].begin_ns if between else phase.begin_ns
    outage_ns = phase.begin_ns - begin_ns + max(map(lingering_ns, faults), default=0)
    return max(drained_ns, begin_ns) + outage_ns + drain_ns(outage_ns, goal.utilization)


def _returns(case: Case, phases: list[Phase], goal: Goal) -> Iterator[tuple[Phase, Phase, int]]:
    """Yield (baseline, a later phase with the same faults, when its backlog could have drained)."""
    known: dict[frozenset[int], tuple[Phase, int, int]] = {}
    for index, phase in enumerate(phases):
        if phase.active in known:
            baseline, previous, drained_ns = known[phase.active]
            drained_ns = _drained_ns(case, phases[previous + 1 : index], phase, goal, drained_ns)
            known[phase.active] = (baseline, index, drained_ns)
            yield baseline, phase, drained_ns
        elif phase.end_ns - phase.begin_ns >= goal.window_ns:
            known[phase.active] = (phase, index, 0)


def _windows(begin_ns: int, end_ns: int, shortest_ns: int) -> list[Period]:
    count = (end_ns - begin_ns) // shortest_ns
    if count < 1:
        return []
    return list(pairwise(begin_ns + (end_ns - begin_ns) * index // count for index in range(count + 1)))
