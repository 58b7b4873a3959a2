"""The simulator: a whole cluster, its clients and its nemesis in one process and virtual time.

Equal plans give identical runs.

A run has these phases: (1) load and faults for ``duration_ns``; (2) the faults are healed and delayed messages arrive;
(3) load for ``settle_ns``, to check liveness; (4) operations in flight finish; (5) all agents (nodes) lose power, if
the plan says so; (6) the learners converge. A plan with ``steps`` has no clock: its steps replace all
phases but the fifth (``orders/``).
"""

import contextlib
import gc
from collections.abc import Iterator
from typing import Any, Unpack

import msgspec

from harness.checkers.case import Case
from harness.paxos.backends.simulated import degradation, stalls
from harness.paxos.backends.simulated.cluster import RESTART_NS, Options, SimulatedCluster
from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.backends.simulated.final_reads import compare_learners
from harness.paxos.backends.simulated.observer import Recording, Stopped
from harness.paxos.backends.simulated.orders.cluster import OrderedCluster
from harness.paxos.backends.simulated.orders.player import StepPlayer
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.processor import KB
from harness.paxos.checkers import end_of_run
from harness.paxos.checkers.unfair_plans import time_to_settle_ns
from harness.record.properties import PropertyResult
from harness.record.results import Violation
from harness.record.rows import UNPLANNED, FaultEvent
from harness.record.safety import safety_first
from harness.record.service_level import due_and_served
from harness.record.unstarted import Unstarted
from harness.text.times import planned_span
from nemesis.plan import SECOND, Plan, longest_operation_ns

COLLECT_AFTER = 500_000
"""Allocations between two garbage collections."""
FINAL = UNPLANNED
"""The fault index of the run's own final power cut and heal."""


class SimulatedRun(msgspec.Struct):
    """The result of a simulated run, before the checks of its record."""

    plan: Plan
    violations: list[Violation]
    digest: str
    steps: int
    """The number of agent and client steps, plus the number of messages sent."""
    commands: int
    """The number of operations that succeeded."""
    duration_ns: int
    healed_ns: int
    recording: Recording | None
    faults: list[FaultEvent]
    notes: list[Any] | None
    """The events that were hashed into ``digest``; None unless ``keep_notes`` was set."""
    situations: tuple[str, ...]
    """The coverage points reached before the final power cut; empty without oracles."""
    remark: str = ""
    """Why liveness was not checked; empty if it was."""
    unstarted: list[FaultEvent] = []
    """The note about operations that were due but never started, if there were any."""
    slots: int = 0
    """The number of slots in which the learners were compared; 0 without oracles."""
    service_return: str = ""
    """Whether the service returned to its earlier level, or why that was not judged; empty if it does not apply."""
    doubt: str = ""
    """Why a run without a violation does not pass; empty if it does."""
    properties: tuple[PropertyResult, ...] = ()
    due: int = 0
    served: int = 0
    """How many operations were due by the final heal, and how many of those succeeded. 0 without a clock."""


class Simulation:
    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        self.plan = plan
        cluster_class = OrderedCluster if plan.steps else SimulatedCluster
        self.cluster = cluster = cluster_class(plan, **options)
        self.nemesis = SimulatedNemesis(cluster)
        self.loop = cluster.loop
        self.processes = cluster.processes
        self.observer = cluster.observer
        self.clients = cluster.load.clients
        self.endings: list[Violation] = []
        """Violations that only the end of the run shows."""
        self.situations: tuple[str, ...] | None = None
        self.healed_ns = 0
        self._parts = options.get("parts")
        self._service_return = ""
        self._ending = end_of_run.Ending([])

    @property
    def steps(self) -> int:
        return self.cluster.steps + self.cluster.load.steps

    def run(self) -> SimulatedRun:
        is_complete = False
        with contextlib.suppress(Stopped), rare_collections():
            self._run()
            is_complete = True
        with contextlib.suppress(Stopped):
            self.observer.flush_digest()
            if is_complete and self._has_passed_all_checks():
                self.endings = compare_learners(self.cluster)
        if self.observer.recording is not None:
            self.observer.recording.clients = self.clients.places
            if isinstance(self.cluster, OrderedCluster):
                self.cluster.record_held_messages()
        return self._result()

    def case_so_far(self) -> Case:
        """The record up to now. Operations that still wait for a client count as never started."""
        now_ns = self.loop.now_ns
        waiting = Unstarted()
        for due_ns in self.clients.waiting_ns:
            waiting.add(due_ns, due_ns, 1)
        rows = [*self.nemesis.faults, *self.clients.unstarted.notes(now_ns), *waiting.notes(now_ns)]
        return end_of_run.case_of(self.plan, self.observer.ledger, self.observer.history, rows, self.clients.places)

    def _has_passed_all_checks(self) -> bool:
        observer = self.observer
        has_failed = observer.oracles.violations or observer.crashes or self.endings
        return observer.checks and not observer.as_recorded and not has_failed

    def _result(self) -> SimulatedRun:
        observer = self.observer
        # Sorted by time, so that a run that stops at its first violation reports the same one.
        violations = sorted(observer.oracles.violations + observer.crashes, key=lambda violation: violation.time_ns)
        remark = ""
        if self._majority_is_lost():
            remark = "the disks of a majority were lost, so nothing could be chosen any more"
        unstarted = self.clients.unstarted.notes(self.loop.now_ns)
        due, served = (0, 0) if self.plan.steps else due_and_served(observer.history, unstarted, self.healed_ns or None)
        return SimulatedRun(
            plan=self.plan,
            violations=safety_first(violations + self.endings),
            digest=observer.digest.hexdigest(),
            steps=self.steps + self.cluster.network.decisions,
            commands=observer.commands,
            duration_ns=self.loop.now_ns,
            healed_ns=self.healed_ns,
            recording=observer.recording,
            faults=self.nemesis.faults,
            notes=observer.notes,
            situations=observer.oracles.situations.all_reached() if self.situations is None else self.situations,
            remark=remark,
            unstarted=unstarted,
            slots=observer.oracles.compared_slots(),
            service_return=self._service_return,
            doubt=self._ending.doubt,
            properties=self._ending.properties,
            due=due,
            served=served,
        )

    def _run(self) -> None:
        if isinstance(self.cluster, OrderedCluster):
            self._play_steps(StepPlayer(self.cluster, self.nemesis))
        else:
            self._run_phases()
        self._stop()
        if self.observer.checks:
            self._check_end()

    def _play_steps(self, player: StepPlayer) -> None:
        player.play()
        self.clients.give_up(self.loop.now_ns)
        if self.plan.final_power_cut:
            self.situations = self.observer.oracles.situations.all_reached()
            player.cut_all_power()

    def _run_phases(self) -> None:
        self._run_load_with_faults()
        self._check_service_returned()
        self._heal_and_drain_network()
        self._run_load_after_heal()
        self._finish_operations()
        self._check_rejoined()
        self._check_memory()

        self._heal_and_restart()  # the minority that the first heal may have left out
        furthest = max(self._applied().values(), default=0)
        if self.plan.final_power_cut:
            self._final_power_cut()

        self._await_convergence(furthest, self.loop.now_ns + self.plan.settle_ns)
        self._await_catch_up()
        self._make_up_for_short_wait(furthest)
        self._check_convergence()

    def _make_up_for_short_wait(self, furthest: int) -> None:
        """Learners that are still behind get as long as the leadership has to settle, even if ``settle_ns`` is shorter."""
        missing_ns = time_to_settle_ns(self.plan) - self.plan.settle_ns
        if missing_ns <= 0:
            return
        if any(not process.up and not process.crashed.startswith("disk") for process in self.processes):
            self.loop.run_until(self.loop.now_ns + missing_ns)  # it may still be starting
        target = max([furthest, *self.observer.ledger.log])
        if set(self._applied().values()) != {target}:
            self._await_convergence(target, self.loop.now_ns + time_to_settle_ns(self.plan))
            self._await_catch_up()

    def _run_load_with_faults(self) -> None:
        for process in self.processes:
            self.cluster.start(process)
        self._start_clients()
        self.nemesis.schedule()
        if self.observer.checks and not self.observer.as_recorded and stalls.applies_to(self.plan):
            self._watch_for_stalls()
        self.loop.run_until(self.plan.duration_ns)

    def _watch_for_stalls(self) -> None:
        watch = stalls.StallWatch(self.nemesis)
        for time_ns in range(0, self.plan.duration_ns, self.plan.timing.election_timeout_ns):
            self.loop.run_until(time_ns)
            watch.check()

    def _heal_and_drain_network(self) -> None:
        self._heal()
        self.loop.run_until(self.cluster.network.quiet_at_ns())
        self.healed_ns = self.loop.now_ns
        self.nemesis.record("end", FINAL, "heal", self._names(), {})

    def _run_load_after_heal(self) -> None:
        self.clients.slow_down(self.plan.workload.settle_rate)
        self.loop.run_until(self.loop.now_ns + self.plan.settle_ns)

    def _finish_operations(self) -> None:
        timing = self.plan.timing
        self.clients.stop()
        self._await_answers(self.loop.now_ns + longest_operation_ns(self.plan) + timing.client_retry_ns)
        self.clients.give_up(self.loop.now_ns)
        self._await_catch_up()

    def _start_clients(self) -> None:
        self.loop.at(RESTART_NS, self.cluster.load.start)

    def _heal(self) -> None:
        """Heal all faults.

        If ``plan.heal`` is "majority", heal only a majority of the voters and half of the other nodes.
        """
        broken = self.nemesis.scheduler.minority() if self.plan.heal == "majority" else frozenset[int]()
        self._heal_and_restart(broken)

    def _heal_and_restart(self, broken: frozenset[int] = frozenset()) -> None:
        """The agents in ``broken`` keep their faults."""
        self.nemesis.scheduler.heal_all(broken)
        self.cluster.watched = self.nemesis.scheduler.watched_kinds
        for process in self.processes:
            if not process.up and process.id not in broken:
                self.cluster.restart(process)

    def _final_power_cut(self) -> None:
        """Test durability. The ledger first notes how far each agent has got, to compare with what it recovers."""
        self.situations = self.observer.oracles.situations.all_reached()
        self.observer.ledger.position = self.observer.oracles.positions()
        self.observer.ledger.mark_cut()
        evidence = self.nemesis.power_cut([process.id for process in self.processes], "lost", self.plan.seed)
        self.nemesis.record("begin", FINAL, "power", self._names(), evidence)
        for process in self.processes:
            self.cluster.restart(process)
        self.loop.run_until(self.loop.now_ns + RESTART_NS)
        self.nemesis.record("end", FINAL, "power", self._names(), {})

    def _names(self) -> tuple[str, ...]:
        return tuple(process.name for process in self.processes)

    def _await_answers(self, bound_ns: int) -> None:
        """Wait until the operations in flight have ended and the last value has reached every learner."""
        while self.loop.now_ns < bound_ns and (self.clients.in_flight or len(set(self._applied().values())) > 1):
            self.loop.run_until(min(self.loop.now_ns + self.plan.timing.client_retry_ns, bound_ns))

    def _await_convergence(self, furthest: int, bound_ns: int) -> None:
        """Wait until all agents are up and all learners agree on a slot.

        They must stay at that slot, which is at least ``furthest``, for an election timeout.
        """
        timeout_ns = self.plan.timing.election_timeout_ns
        previous: set[int] = set()
        while self.loop.now_ns < bound_ns:
            self.loop.run_until(min(self.loop.now_ns + timeout_ns, bound_ns))
            reached = set(self._applied().values())
            all_up = all(process.up for process in self.processes)
            converged = all_up and len(reached) == 1 and min(reached) >= furthest
            if converged and previous == reached:
                return
            previous = reached if converged else set()

    def _applied(self) -> dict[str, int]:
        """The last applied slot of each learner that is up, by name."""
        return {
            process.name: process.node.agent.applied_slot()
            for process in self.processes
            if process.up and process.node is not None and process.spec.role in ("replica", "learner")
        }

    def _await_catch_up(self) -> None:
        """Give lagging learners time to catch up.

        Allow one round trip and one sync per page, which may hold a single slot, plus a heartbeat to learn that the
        last slot is chosen.
        """
        network = self.plan.network
        disk = self.plan.disk
        round_trip_ns = 2 * (network.latency_ns + network.jitter_ns) + 2 * (disk.sync_ns + disk.jitter_ns)
        if lacking := self._slots_apart():
            self.loop.run_until(self.loop.now_ns + lacking * round_trip_ns + self._transfer_ns())
        if self._slots_apart():
            self.loop.run_until(self.loop.now_ns + self.plan.timing.heartbeat_ns + round_trip_ns)

    def _slots_apart(self) -> int:
        """Return how far the slowest healthy learner is behind the fastest."""
        reached = self._applied_by_healthy()
        return max(reached, default=0) - min(reached, default=0)

    def _applied_by_healthy(self) -> list[int]:
        broken = {self.processes[agent].name for agent in self.nemesis.scheduler.broken()}
        return [slot for name, slot in self._applied().items() if name not in broken]

    def _transfer_ns(self) -> int:
        """For plans with ``costs``, return the time to send, decode and write an agent's whole disk."""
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
        reached = self._applied()
        crashes = self.observer.crashes
        lost = [process.name for process in self.processes if not process.up and not process.crashed.startswith("disk")]
        if len(set(reached.values())) > 1:
            slowest = min(reached, key=lambda name: reached[name])
            sentence = (
                f"{planned_span(self.plan.settle_ns)} after all faults were healed, {slowest} had applied "
                f"only slot {reached[slowest]}; others had reached {max(reached.values())}"
            )
            crashes.append(Violation("liveness/not-converged", sentence, self.loop.now_ns, agents=tuple(reached)))
        if lost and not crashes:
            sentence = f"{', '.join(lost)} did not restart after the faults were healed"
            crashes.append(Violation("liveness/down", sentence, self.loop.now_ns))

    def _check_service_returned(self) -> None:
        if not self.observer.checks or self.observer.as_recorded or self.observer.crashes:
            return
        if not degradation.applies_to(self.plan):
            return
        self._service_return, is_violation = degradation.judge(self.case_so_far(), self._run_control)
        if is_violation:
            self.observer.report_violation(degradation.RULE, self._service_return, ())

    def _run_control(self, plan: Plan) -> Case:
        control = Simulation(plan, oracles=False, parts=self._parts)
        control._run_load_with_faults()
        return control.case_so_far()

    def _check_rejoined(self) -> None:
        """Liveness: long after the heal, agents that lost their disks are readmitted.

        That takes a leader, so they get as long as the leadership has to settle, even if ``settle_ns`` is shorter.
        """
        settled_ns = self.healed_ns + time_to_settle_ns(self.plan)
        if self._not_rejoined() and self.loop.now_ns < settled_ns:
            self.loop.run_until(settled_ns)
        for name in self._not_rejoined():
            sentence = f"{name} lost its disk and was not readmitted after the faults were healed"
            self.observer.report_violation("liveness/not-rejoined", sentence, (name,))

    def _not_rejoined(self) -> list[str]:
        """The agents that wait to be readmitted, and could be. None could if the leader is still faulted."""
        broken = self.nemesis.scheduler.broken()
        if self.observer.last_leader in broken:
            return []
        names = []
        for agent in sorted(self.observer.ledger.abstaining):
            process = self.processes[agent]
            is_healthy_member = process.up and agent in self.observer.members.agents and agent not in broken
            if not (process.config.by_decree and is_healthy_member):
                continue
            if not self._majority_is_lost() or self._can_learn_of_readmission(process):
                names.append(process.name)
        return names

    def _can_learn_of_readmission(self, process: SimulatedProcess) -> bool:
        """Whether it is readmitted already, and a healthy learner has every slot before that. It then needs no quorum."""
        first_slot = self.observer.oracles.memberships.readmission_after(process.id, process.damaged_incarnation)
        furthest = max(self._applied_by_healthy(), default=0)
        return first_slot is not None and furthest >= first_slot - 1

    def _check_memory(self) -> None:
        """Report any memory corruption that remains although all learners are up (``oracles/checksums.py``)."""
        is_healthy = not self.nemesis.scheduler.broken() and all(process.up for process in self.processes)
        if self.observer.checks and is_healthy:
            for process in self.processes:
                process.look_for_rot()

    def _majority_is_lost(self) -> bool:
        """Whether too many voters have lost their disks for a quorum, so no progress can be expected."""
        lost = [agent for agent in self.observer.ledger.without_disk if self.processes[agent].disk_was_damaged]
        positions = self.observer.oracles.positions()
        surviving_slots = [slot for agent, (_incarnation, slot) in positions.items() if agent not in lost]
        next_slot = max(surviving_slots, default=0) + 1  # the voters depend on the slot
        return bool(self.observer.oracles.electorate.left_without_quorum(next_slot, lost))

    def _check_end(self) -> None:
        self.observer.ledger.position = self.observer.oracles.positions()
        case = end_of_run.case_of(
            self.plan, self.observer.ledger, self.observer.history, self.nemesis.faults, self.clients.places
        )
        self._ending = end_of_run.check_end_of_run(case, self.observer.oracles.compared_slots(), self.steps)
        self.endings = self._ending.violations

    def _stop(self) -> None:
        for process in self.processes:
            if process.up and process.node is not None:
                process.node.stop(process.clock.read_ns(self.loop.now_ns))


@contextlib.contextmanager
def rare_collections() -> Iterator[None]:
    """Collect garbage rarely: a run creates many small objects that live until its end."""
    before = gc.get_threshold()
    gc.set_threshold(COLLECT_AFTER, *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)


def simulate(plan: Plan, **options: Unpack[Options]) -> SimulatedRun:
    with rare_collections():  # covers the simulation's whole lifetime, so that a single collection frees it
        return Simulation(plan, **options).run()
