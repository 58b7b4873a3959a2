"""The simulator's side of the nemesis port. It kills, pauses and slows processes; other faults are in their own files."""

from __future__ import annotations

import math
from random import Random
from typing import Any, Unpack

from harness.paxos.backends.simulated.cluster import Options
from harness.paxos.backends.simulated.operator import OperatedCluster
from harness.paxos.backends.simulated.process import Died, SimulatedProcess
from harness.record.rows import FaultEvent
from nemesis.faults import Parameter, fault_params, steps_as
from nemesis.faults.disks import DiskSteps
from nemesis.faults.steps import Slowdown
from nemesis.plan import Plan
from nemesis.port import AgentView, Evidence, LinkRule, NotSupported
from nemesis.scheduler import Scheduler
from paxos_impl.messages import (
    NO_BALLOT,
)
from paxos_impl.node import Node

RESTART_NS = 5_000_000
"""The delay from a restart order until the agent runs."""


class FaultyCluster(OperatedCluster):
    """A cluster and its nemesis. Implements ``nemesis.port.World``; ``options``: those of the cluster."""

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        self.faults: list[FaultEvent] = []
        super().__init__(plan, **options)
        self.conductor = Scheduler(plan, self, self._record_fault)
        self._watched = self.conductor.watched_kinds

    # -- the nemesis ----------------------------------------------------------------------------------------------------

    def _schedule_nemesis(self) -> None:
        at_ns = self.conductor.next_time_ns()
        if at_ns is not None:
            self.loop.at(max(at_ns, self.loop.now_ns), self._advance_nemesis)

    def _advance_nemesis(self, _a: Any, _b: Any, _c: Any) -> None:
        at_ns = self.conductor.next_time_ns()
        if at_ns is not None and at_ns <= self.loop.now_ns:
            self.conductor.advance(self.loop.now_ns)
            self._schedule_nemesis()

    def _trigger(self, process: SimulatedProcess, kind: str, slot: int) -> None:
        """Faults that wait for this event begin now. If one kills the agent, its step ends here."""
        incarnation = process.incarnation
        process.in_a_step = True
        try:
            self.conductor.observe(process.id, process.spec.role, kind, slot, self.loop.now_ns)
        finally:
            process.in_a_step = False
        self._watched = self.conductor.watched_kinds
        self._schedule_nemesis()
        if not process.up or process.incarnation != incarnation:
            raise Died

    def _record_fault(self, edge: Any, fault: int, kind: str, targets: tuple[str, ...], evidence: Evidence) -> None:
        row = FaultEvent(self.loop.now_ns, edge, fault, kind, targets, evidence)
        self.faults.append(row)
        self._block.append(("fault", edge, fault, kind, targets))
        if self.recording is not None:
            self.recording.faults.append(row)

    # -- the port -------------------------------------------------------------------------------------------------------

    def now_ns(self) -> int:
        return self.loop.now_ns

    def agents(self) -> list[AgentView]:
        members = self.members[1]
        return [
            AgentView(one.id, one.name, one.spec.role, one.up, one.spec.role != "replica" or one.id in members)
            for one in self.processes
        ]

    def leader(self) -> int | None:
        leader = self.last_leader
        return leader if leader is not None and self.processes[leader].up else None

    def kill(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.processes[agent].die()
        return {"killed": len(agents)}

    def restart(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.loop.at(self.loop.now_ns + RESTART_NS, self._restart, self.processes[agent])
        return {"restarting": len(agents)}

    def pause(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.processes[agent].paused = True
        return {"stopped": len(agents)}

    def resume(self, agents: list[int]) -> Evidence:
        missed = 0
        for agent in agents:
            process = self.processes[agent]
            if not process.paused:
                continue
            process.paused = False
            process.hold(self.loop.now_ns)
            missed += len(process.waiting)
            if process.clock_is_true:
                self._step(process, self._look_again, process.node)
            else:
                self._clock_moved(process)
            incarnation = process.incarnation
            while process.waiting and not process.paused and process.up and process.incarnation == incarnation:
                process.waiting.popleft()()
        return {"missed_events": missed}

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        share = steps_as(kind, Slowdown).share(params)
        cost_ns = int(1_000_000 * (1.0 - share) / share)
        for agent in agents:
            self.processes[agent].step_costs_ns[fault] = cost_ns
        return {"step_cost_ns": cost_ns}

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        for agent in agents:
            self.processes[agent].step_costs_ns.pop(fault, None)
        return {}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        counts: Evidence = {}
        for agent in agents:
            process = self.processes[agent]
            process.die()
            self._on_power_lost(agent, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
            lost = process.disk.power_cut(unsynced, Random(f"{seed}/power/{agent}").random)
            for name, count in lost.items():
                counts[name] = counts.get(name, 0) + count
        return {"cut": len(agents)} | counts

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        return self.network.links.add(rules)

    def remove_links(self, fault: int) -> Evidence:
        return self.network.links.remove(fault)

    def links_so_far(self, fault: int) -> Evidence:
        return self.network.links.so_far(fault)

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        evidence: Evidence = {"agents": len(agents)}
        operation = steps_as(kind, DiskSteps).operation
        for agent in agents:
            process = self.processes[agent]
            if operation == "slow_sync":
                process.sync_extras_ns[fault] = int(params["delay_ns"])
                continue
            if operation in ("set_full", "sync_error"):  # the others leave a disk that works
                self._disk_faults.setdefault(agent, set()).add(fault)
            if operation == "set_full":
                process.disk.full = True
            elif operation == "sync_error":
                process.disk.fail_next_sync = True
            elif operation == "corrupt":
                self._damage(process)
                draw = Random(f"{seed}/corrupt/{agent}").random
                evidence[process.name] = process.disk.corrupt(draw, newest=params["record"] == "newest")
            elif operation == "wipe":
                self._damage(process)
                self._on_power_lost(agent, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
                evidence[process.name] = process.disk.wipe()
            else:
                raise NotSupported(f"the simulated disk cannot {kind}")
        return evidence

    def _damage(self, process: SimulatedProcess) -> None:
        process.disk_was_damaged = True
        self._on_disk_damaged(process.id, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        for agent in agents:
            process = self.processes[agent]
            if process.sync_extras_ns.pop(fault, None) is not None:
                continue
            holds = self._disk_faults.get(agent, set())
            holds.discard(fault)
            if not holds:
                process.disk.full = process.disk.fail_next_sync = False
        return {"stopped_by_disk": [self.processes[a].name for a in agents if self.processes[a].crashed]}

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        for agent in agents:
            process = self.processes[agent]
            if "offset_ns" in params:
                process.clock.set(self.loop.now_ns, jump_ns=int(params["offset_ns"]))
            else:
                process.drifts[fault] = float(params["rate"])
                process.clock.set(self.loop.now_ns, rate=math.prod(process.drifts.values()))
            process.clock_is_true = False
            self._clock_moved(process)
        return {"agents": len(agents)}

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        evidence: Evidence = {}
        for agent in agents:
            process = self.processes[agent]
            if process.up:
                evidence[process.name] = process.rot(str(params["part"]), f"{seed}/rot/{agent}")
        return evidence or {"already_down": [self.processes[agent].name for agent in agents]}

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        for agent in agents:
            process = self.processes[agent]
            params = fault_params(self.plan.faults[fault])
            if "offset_ns" in params:
                process.clock.set(self.loop.now_ns, jump_ns=-int(params["offset_ns"]))
            else:
                process.drifts.pop(fault, None)
                process.clock.set(self.loop.now_ns, rate=math.prod(process.drifts.values()))
            self._clock_moved(process)
        return {}

    def _restart(self, process: SimulatedProcess, _b: Any = None, _c: Any = None) -> None:
        if not process.up:
            self._start(process)

    def _look_again(self, node: Node, now_ns: int) -> None:
        """An empty event, after which the agent does what it missed while paused or while its clock differed."""

    def _clock_moved(self, process: SimulatedProcess) -> None:
        """Reschedule the agent's deadlines after its clock has changed."""
        process.hold(self.loop.now_ns)
        node = process.node
        if not process.up or process.paused or node is None:
            return
        process.wake_ns = None
        if process.blocked:
            process.overslept = True
        else:
            self._step(process, self._fire_timers, node)
