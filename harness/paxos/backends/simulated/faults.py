"""The simulator's nemesis: it schedules the plan's faults and injects them into the simulated cluster."""

import math
from random import Random
from typing import Any

from harness.paxos.backends.simulated.cluster import SimulatedCluster
from harness.paxos.backends.simulated.process import Died, SimulatedProcess
from harness.paxos.backends.simulated.processor import USUAL_STEP_NS
from harness.paxos.backends.simulated.stutters import Stutters
from harness.record.rows import FaultEvent
from nemesis.backend_interface import AgentView, Evidence, LinkRule, MemberChange, NotSupported
from nemesis.faults import Parameter, fault_params, steps_as
from nemesis.faults.disks import DiskSteps
from nemesis.faults.steps import Slowdown
from nemesis.scheduling.scheduler import Scheduler
from paxos_impl.messages import NO_BALLOT


class SimulatedNemesis:
    """Implements ``nemesis.backend_interface.FaultHost``."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.cluster = cluster
        self.loop = cluster.loop
        self.processes = cluster.processes
        self.observer = cluster.observer
        self.faults: list[FaultEvent] = []
        self.leader_at: dict[int, str] = {}
        """The name of the leader when each fault began, keyed by fault index; empty if there was no leader."""
        self.stutters = Stutters(cluster)
        self.scheduler = Scheduler(cluster.plan, self, self.record)
        cluster.watched = self.scheduler.watched_kinds
        cluster.trigger = self._trigger

    # -- scheduling

    def schedule(self) -> None:
        at_ns = self.scheduler.next_time_ns()
        if at_ns is not None:
            self.loop.at(max(at_ns, self.loop.now_ns), self._advance)

    def _advance(self, *_unused: Any) -> None:
        at_ns = self.scheduler.next_time_ns()
        if at_ns is not None and at_ns <= self.loop.now_ns:
            self.scheduler.advance(self.loop.now_ns)
            self.schedule()

    def _trigger(self, process: SimulatedProcess, kind: str, slot: int) -> None:
        """Begin the faults that wait for this event. If one kills the agent, its step ends here."""
        incarnation = process.incarnation
        process.in_a_step = True
        try:
            self.scheduler.observe(process.id, process.spec.role, kind, slot, self.loop.now_ns)
        finally:
            process.in_a_step = False
        self.cluster.watched = self.scheduler.watched_kinds
        self.schedule()
        if not process.up or process.incarnation != incarnation:
            raise Died

    def record(self, edge: Any, fault: int, kind: str, targets: tuple[str, ...], evidence: Evidence) -> None:
        row = FaultEvent(self.loop.now_ns, edge, fault, kind, targets, evidence)
        self.faults.append(row)
        if edge == "begin":
            leader = self.leader()
            self.leader_at[fault] = "" if leader is None else self.processes[leader].name
        self.observer.block.append(("fault", edge, fault, kind, targets))
        if self.observer.recording is not None:
            self.observer.recording.faults.append(row)

    def _report(self, kind: str, process: SimulatedProcess) -> None:
        """Pass an event to the oracles that has no ballot, slot, value or extra data."""
        handler = self.observer.handler(kind)
        handler(process.id, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)

    # -- faults

    def now_ns(self) -> int:
        return self.loop.now_ns

    def agents(self) -> list[AgentView]:
        members = self.observer.members.agents
        return [
            AgentView(
                process.id,
                process.name,
                process.spec.role,
                process.up,
                votes=process.spec.role != "replica" or process.id in members,
            )
            for process in self.processes
        ]

    def leader(self) -> int | None:
        leader = self.observer.last_leader
        return leader if leader is not None and self.processes[leader].up else None

    def kill(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.processes[agent].die()
        return {"killed": len(agents)}

    def restart(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.cluster.restart(self.processes[agent])
        return {"restarting": len(agents)}

    def pause(self, agents: list[int]) -> Evidence:
        for agent in agents:
            self.processes[agent].paused = True
            self.stutters.hold(self.processes[agent])
        return {"stopped": len(agents)}

    def resume(self, agents: list[int]) -> Evidence:
        missed = 0
        for agent in agents:
            process = self.processes[agent]
            self.stutters.release(process)
            if process.paused:
                missed += len(process.waiting)
                self.cluster.resume(process)
        return {"missed_events": missed}

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        share = steps_as(kind, Slowdown).share(params)
        if kind == "stutter":
            self.stutters.begin(fault, agents, share, int(params["period_ns"]))
            return {"stutters": True}
        cost_ns = int(USUAL_STEP_NS * (1.0 - share) / share)  # the wait per step, if it runs only ``share`` of the time
        for agent in agents:
            self.processes[agent].step_costs_ns[fault] = cost_ns
        return {"step_cost_ns": cost_ns}

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        self.stutters.end(fault)
        for agent in agents:
            self.processes[agent].step_costs_ns.pop(fault, None)
        return {}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        counts: Evidence = {}
        for agent in agents:
            process = self.processes[agent]
            process.die()
            self._report("power_lost", process)
            lost = process.disk.power_cut(unsynced, Random(f"{seed}/power/{agent}").random)
            for name, count in lost.items():
                counts[name] = counts.get(name, 0) + count
        return {"cut": len(agents)} | counts

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        return self.cluster.network.links.add(rules)

    def remove_links(self, fault: int) -> Evidence:
        return self.cluster.network.links.remove(fault)

    def links_so_far(self, fault: int) -> Evidence:
        return self.cluster.network.links.so_far(fault)

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        return self.cluster.operators.begin(fault, changes)

    def end_change(self, fault: int) -> Evidence:
        return self.cluster.operators.end(fault)

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        evidence: Evidence = {"agents": len(agents)}
        operation = steps_as(kind, DiskSteps).operation
        for agent in agents:
            process = self.processes[agent]
            if operation == "slow_sync":
                process.sync_extras_ns[fault] = int(params["delay_ns"])
                continue
            if operation in ("set_full", "sync_error"):  # after the other operations the disk still works
                process.disk_faults.add(fault)
            if operation == "set_full":
                process.disk.full = True
            elif operation == "sync_error":
                process.disk.fail_next_sync = True
            elif operation == "corrupt":
                self._mark_disk_damaged(process)
                draw = Random(f"{seed}/corrupt/{agent}").random
                evidence[process.name] = process.disk.corrupt(draw, newest=params["record"] == "newest")
            elif operation == "wipe":
                self._mark_disk_damaged(process)
                self._report("power_lost", process)
                evidence[process.name] = process.disk.wipe()
            else:
                raise NotSupported(f"the simulated disk cannot {kind}")
        return evidence

    def _mark_disk_damaged(self, process: SimulatedProcess) -> None:
        process.disk_was_damaged = True
        process.damaged_incarnation = process.incarnation
        self._report("disk_damaged", process)

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        for agent in agents:
            process = self.processes[agent]
            if process.sync_extras_ns.pop(fault, None) is not None:
                continue
            process.disk_faults.discard(fault)
            if not process.disk_faults:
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
            self.cluster.clock_changed(process)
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
            params = fault_params(self.cluster.plan.faults[fault])
            if "offset_ns" in params:
                process.clock.set(self.loop.now_ns, jump_ns=-int(params["offset_ns"]))
            else:
                process.drifts.pop(fault, None)
                process.clock.set(self.loop.now_ns, rate=math.prod(process.drifts.values()))
            self.cluster.clock_changed(process)
        return {}
