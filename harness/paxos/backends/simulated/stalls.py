"""Decide the rule ``liveness/stalled``: during lasting faults, writes succeed whenever a quorum can talk and sync.

A *gap* is a time in which some write waits, none succeeds, and no fault begins or ends. It may last for an election,
plus ``COMMITS`` times what a commit takes under the active faults (``commit_time.py``).
"""

from math import inf

from harness.checkers.outages.service_return import lingering_ns
from harness.paxos.backends.simulated.commit_time import CommitTime, Route
from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.checkers.unfair_plans import SETTLED_TIMEOUTS
from harness.text.lists import joined
from harness.text.times import instant, span
from nemesis.plan import Plan
from paxos_impl.client import LOCAL_READ, OUTDATED

RULE = "liveness/stalled"
COMMITS = 10


def applies_to(plan: Plan) -> bool:
    """Fixed timeouts cannot follow slow links or disks. And replicas with damaged memory stop on purpose."""
    return plan.timing.adaptive and all(fault.kind != "rot" for fault in plan.faults)


class StallWatch:
    """Call ``check`` at short intervals. It only reads, so the run is the same without it."""

    def __init__(self, nemesis: SimulatedNemesis) -> None:
        self._nemesis = nemesis
        self._observer = nemesis.observer
        self._plan = nemesis.cluster.plan
        self._commit_time = CommitTime(nemesis.cluster, nemesis.stutters)
        self._unlogged = (LOCAL_READ,) if self._plan.cluster.reads == "log" else (LOCAL_READ, "read")
        """The operations that need no commit. Any other counts as a write."""
        self._rows_seen = 0
        self._waiting = 0
        self._gap_start_ns = 0
        self._positions: dict[int, tuple[int, int]] = {}
        self._applied_ns = 0
        """When a learner was last seen to have applied a slot."""
        self._has_reported = False

    def check(self) -> None:
        self._follow_history()
        self._follow_learners()
        now_ns = self._nemesis.now_ns()
        if self._has_reported or now_ns - self._gap_start_ns <= self._election_ns():
            return
        route = self._commit_time.fastest_route()
        if route.time_ns == inf:
            self._gap_start_ns = now_ns
            return
        start_ns = max(self._gap_start_ns, self._last_change_ns())
        if self._plan.timing.operation_timeout_ns < COMMITS * route.time_ns:
            start_ns = max(start_ns, self._applied_ns)  # the clients may give up before their answers come
        limit_ns = self._election_ns() + COMMITS * route.time_ns
        if now_ns - start_ns > limit_ns:
            self._report(route, start_ns, limit_ns)

    def _follow_history(self) -> None:
        history = self._observer.history
        for row in history[self._rows_seen :]:
            if row.f in self._unlogged:
                continue
            self._waiting += 1 if row.type == "invoke" else -1
            if row.type == "ok" or row.error == OUTDATED:
                self._gap_start_ns = row.time_ns
        self._rows_seen = len(history)
        if not self._waiting:
            self._gap_start_ns = self._nemesis.now_ns()

    def _follow_learners(self) -> None:
        positions = self._observer.oracles.positions()
        if positions != self._positions:
            self._positions = positions
            self._applied_ns = self._nemesis.now_ns()

    def _election_ns(self) -> float:
        """A slow clock lengthens its agent's timeouts."""
        slowest_rate = min(1.0, *(process.clock.rate for process in self._nemesis.processes))
        return SETTLED_TIMEOUTS * self._plan.timing.election_timeout_ns / slowest_rate

    def _last_change_ns(self) -> int:
        """When a fault last began, or the last effect of one that has ended was over."""
        latest_ns = 0
        for row in self._nemesis.faults:
            lingers_ns = lingering_ns(self._plan.faults[row.fault]) if row.edge == "end" else 0
            latest_ns = max(latest_ns, row.time_ns + lingers_ns)
        return latest_ns

    def _report(self, route: Route, start_ns: int, limit_ns: float) -> None:
        self._has_reported = True
        names = tuple(self._nemesis.processes[agent].name for agent in sorted(route.agents))
        sentence = (
            f"no write succeeded for over {span(limit_ns)} from {instant(start_ns)} on, although "
            f"{joined(names)} could commit one in {span(route.time_ns)} under the active faults"
        )
        self._observer.report_violation(RULE, sentence, names)
