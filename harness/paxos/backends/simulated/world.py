"""The simulator: a whole cluster, its clients and its nemesis in one process and virtual time. Equal plans give identical
runs.

A run has these phases: load and faults for ``duration_ns``; the heal, until delayed messages have arrived; load for
``settle_ns`` (liveness); operations in flight end; a power cut of all agents, if the plan has one; the learners converge.
"""

from __future__ import annotations

import contextlib
import gc
from collections.abc import Callable, Iterator
from typing import Any, Unpack

import msgspec

from harness.paxos.backends.simulated.cluster import Options, Recording, Stopped
from harness.paxos.backends.simulated.faults import RESTART_NS, FaultyCluster
from harness.paxos.backends.simulated.processor import KB
from harness.paxos.checkers import end_of_run
from harness.record.results import Violation
from harness.record.rows import FaultEvent
from nemesis.plan import SECOND, Plan

COLLECT_AFTER = 500_000
"""Allocations between two garbage collections."""
FINAL = -1
"""The fault index of the run's own final power cut and heal."""


class SimulatedRun(msgspec.Struct):
    """The result of a simulated run, before the checks of its record."""

    plan: Plan
    violations: list[Violation]
    digest: str
    steps: int
    """Agent steps and delivery decisions."""
    commands: int
    """Operations answered ok."""
    duration_ns: int
    healed_ns: int
    recording: Recording | None
    faults: list[FaultEvent]
    notes: list[Any] | None
    """What went into the digest, if it was kept."""
    situations: tuple[str, ...]
    """The coverage points reached before the final power cut; empty without oracles."""
    remark: str = ""
    """Why less was expected of the cluster than usual; empty otherwise."""


class SimulatedWorld(FaultyCluster):
    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        self.endings: list[Violation] = []
        """Violations that only the end of the run shows."""
        self.situations: tuple[str, ...] | None = None
        self.healed_ns = 0
        super().__init__(plan, **options)

    def run(self) -> SimulatedRun:
        with contextlib.suppress(Stopped), _rare_collections():
            self._run()
        with contextlib.suppress(Stopped):
            self._close_digest()
        if self.recording is not None:
            self.recording.clients = self.clients.places
        return SimulatedRun(
            self.plan,
            # Sorted by time, so that a run that stops at its first violation reports the same one.
            sorted(self.oracles.violations + self.crashes, key=lambda one: one.time_ns) + self.endings,
            self._digest.hexdigest(),
            self.steps + self.network.decisions,
            self.commands,
            self.loop.now_ns,
            self.healed_ns,
            self.recording,
            self.faults,
            self.notes,
            self.oracles.situations.all_reached() if self.situations is None else self.situations,
            "the disks of a majority were lost, so nothing could be chosen any more"
            if self._majority_is_lost()
            else "",
        )

    def _run(self) -> None:
        plan, loop = self.plan, self.loop
        for process in self.processes:
            self._start(process)
        loop.at(RESTART_NS, self._start_clients)
        self._schedule_nemesis()
        loop.run_until(plan.duration_ns)
        self._heal()
        loop.run_until(self.network.quiet_at_ns())
        self.healed_ns = loop.now_ns
        self._record_fault("end", FINAL, "heal", self._names(), {})
        self.clients.slow_down(plan.workload.settle_rate)
        loop.run_until(loop.now_ns + plan.settle_ns)
        self.clients.stop()
        self._await_answers(loop.now_ns + plan.timing.operation_timeout_ns + plan.timing.client_retry_ns)
        self.clients.give_up(loop.now_ns)
        self._await_stragglers()
        self._must_have_rejoined()
        self._look_for_rot()
        self._bring_up(self.conductor.heal_all)
        furthest = max(self._reached().values(), default=0)
        if plan.final_power_cut:
            self._final_power_cut()
        self._await_convergence(furthest, loop.now_ns + plan.settle_ns)
        self._await_stragglers()
        self._check_convergence()
        self._stop()
        if self._judges:
            self._check_end()

    def _heal(self) -> None:
        """Heal everything, or as much as a majority of the voters (and half of the others) needs."""
        broken = self.conductor.minority() if self.plan.heal == "majority" else frozenset[int]()
        self._bring_up(lambda: self.conductor.heal_all(broken), broken)

    def _bring_up(self, heal: Callable[[], None], broken: frozenset[int] = frozenset()) -> None:
        heal()
        self._watched = self.conductor.watched_kinds
        for process in self.processes:
            if not process.up and process.id not in broken:
                self.loop.at(self.loop.now_ns + RESTART_NS, self._restart, process)

    def _final_power_cut(self) -> None:
        self.situations = self.oracles.situations.all_reached()
        self.ledger.position = self.oracles.positions()
        self.ledger.mark_cut()
        evidence = self.power_cut([process.id for process in self.processes], "lost", self.plan.seed)
        self._record_fault("begin", FINAL, "power", self._names(), evidence)
        for process in self.processes:
            self.loop.at(self.loop.now_ns + RESTART_NS, self._restart, process)
        self.loop.run_until(self.loop.now_ns + RESTART_NS)
        self._record_fault("end", FINAL, "power", self._names(), {})

    def _names(self) -> tuple[str, ...]:
        return tuple(process.name for process in self.processes)

    def _await_answers(self, bound_ns: int) -> None:
        """No new operations: those in flight end, and the last value reaches every learner."""
        while self.loop.now_ns < bound_ns and (self.clients.in_flight or len(set(self._reached().values())) > 1):
            self.loop.run_until(min(self.loop.now_ns + self.plan.timing.client_retry_ns, bound_ns))

    def _await_convergence(self, furthest: int, bound_ns: int) -> None:
        """With the load stopped, wait until all agents are up and all learners have been at one slot, at least
        ``furthest``, for an election timeout."""
        timeout_ns = self.plan.timing.election_timeout_ns
        stood: set[int] = set()
        while self.loop.now_ns < bound_ns:
            self.loop.run_until(min(self.loop.now_ns + timeout_ns, bound_ns))
            reached = set(self._reached().values())
            stands = all(process.up for process in self.processes) and len(reached) == 1 and min(reached) >= furthest
            if stands and stood == reached:
                return
            stood = reached if stands else set()

    def _reached(self) -> dict[str, int]:
        """Each learner that is up -> slots it has applied."""
        return {
            process.name: process.node.agent.applied_slot()
            for process in self.processes
            if process.up and process.node is not None and process.spec.role in ("replica", "learner")
        }

    def _await_stragglers(self) -> None:
        """Give lagging learners time to catch up: one round trip and one sync per page, which may hold a single slot, plus
        a heartbeat to hear of the last slot."""
        network, disk = self.plan.network, self.plan.disk
        round_trip_ns = 2 * (network.latency_ns + network.jitter_ns) + 2 * (disk.sync_ns + disk.jitter_ns)
        if lacking := self._slots_apart():
            self.loop.run_until(self.loop.now_ns + lacking * round_trip_ns + self._transfer_ns())
        if self._slots_apart():
            self.loop.run_until(self.loop.now_ns + self.plan.timing.heartbeat_ns + round_trip_ns)

    def _slots_apart(self) -> int:
        """The distance between the furthest learner and the slowest one that no fault holds up."""
        broken = {self.processes[agent].name for agent in self.conductor.broken()}
        reached = [slot for name, slot in self._reached().items() if name not in broken]
        return max(reached, default=0) - min(reached, default=0)

    def _transfer_ns(self) -> int:
        """With ``costs``: the time to send, decode and write an agent's whole disk."""
        costs = self.plan.costs
        if costs is None:
            return 0
        size = max(sum(len(file.data) for file in process.disk.files.values()) for process in self.processes)
        link_ns = size * SECOND // costs.link_bytes_per_second if costs.link_bytes_per_second else 0
        return link_ns + int(size / KB * costs.slower * (costs.state_ns_per_kb + costs.log_ns_per_kb))

    def _check_convergence(self) -> None:
        """Liveness: after the heal learners reach the same slot, and clients are served."""
        if self._majority_is_lost():
            return
        reached = self._reached()
        lost = [process.name for process in self.processes if not process.up and not process.crashed.startswith("disk")]
        if len(set(reached.values())) > 1:
            slowest = min(reached, key=lambda name: reached[name])
            self.crashes.append(
                Violation(
                    "liveness/not-converged",
                    f"{self.plan.settle_ns / 1e9:g} s after all faults were healed, {slowest} had applied "
                    f"only slot {reached[slowest]}; others had reached {max(reached.values())}",
                    self.loop.now_ns,
                    agents=tuple(reached),
                )
            )
        if lost and not self.crashes:
            self.crashes.append(
                Violation(
                    "liveness/down", f"{', '.join(lost)} did not restart after the faults were healed", self.loop.now_ns
                )
            )

    def _must_have_rejoined(self) -> None:
        """Liveness: long after the heal, agents that lost their memory are readmitted, unless a leader's link stays cut."""
        broken = self.conductor.broken()
        if self.last_leader in broken:
            return
        for agent in sorted(self.ledger.abstaining):
            process = self.processes[agent]
            expected = process.config.by_decree and process.up and agent in self.members[1] and agent not in broken
            if expected and not self._majority_is_lost():
                self._found(
                    "liveness/not-rejoined",
                    f"{process.name} lost its disk and was not readmitted after the faults were healed",
                    (process.name,),
                )

    def _look_for_rot(self) -> None:
        """Long after the heal no memory damage may remain, if all learners are up to compare (``oracles/checksums.py``)."""
        if self._judges and not self.conductor.broken() and all(process.up for process in self.processes):
            for process in self.processes:
                process.look_for_rot()

    def _majority_is_lost(self) -> bool:
        """Too many voters have lost their disks for a quorum, so no progress can be expected."""
        lost = [one for one in self.ledger.abstaining if self.processes[one].disk_was_damaged]
        known = max((slot for one, (_, slot) in self.oracles.positions().items() if one not in lost), default=0)
        return bool(self.oracles.electorate.left_without_quorum(known + 1, lost))

    def _check_end(self) -> None:
        self.ledger.position = self.oracles.positions()
        case = end_of_run.case_of(self.plan, self.ledger, self.history, self.faults, self.clients.places)
        self.endings = end_of_run.check_end_of_run(case)

    def _stop(self) -> None:
        for process in self.processes:
            if process.up and process.node is not None:
                process.node.stop(process.clock.read_ns(self.loop.now_ns))


@contextlib.contextmanager
def _rare_collections() -> Iterator[None]:
    """Collect garbage rarely: a run creates many small objects that live until its end."""
    before = gc.get_threshold()
    gc.set_threshold(COLLECT_AFTER, *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)


def simulate(plan: Plan, **options: Unpack[Options]) -> SimulatedRun:
    with _rare_collections():  # until the world is garbage, so that one collection frees it
        return SimulatedWorld(plan, **options).run()
