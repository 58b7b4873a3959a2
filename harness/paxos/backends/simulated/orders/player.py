"""Plays the steps of a plan. It treats a node as a host does: it delivers messages, moves its clock, and crashes it."""

from collections.abc import Callable
from typing import Any

from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.backends.simulated.orders.cluster import OrderedCluster
from harness.paxos.backends.simulated.orders.exchange import Exchange
from harness.paxos.backends.simulated.orders.network import Packet
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.system import agents_playing
from harness.runs.record.rows import UNPLANNED
from nemesis.draws import below
from nemesis.port import MemberChange
from nemesis.steps import CLIENTS, DISK_DAMAGES, LEADER, POWER_CUTS, Step
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_NODE

STEP_NOTE = "step"
"""The kind of the note in the fault log with which each step begins."""
PRE_VOTE_ROUNDS = 2
TRIES_PER_CANDIDATE = 2
"""The first pre-vote may only teach a candidate the current round."""


class StepPlayer:
    def __init__(self, cluster: OrderedCluster, nemesis: SimulatedNemesis) -> None:
        self._cluster = cluster
        self._nemesis = nemesis
        self._timing = cluster.plan.timing
        self._addresses = {process.name: process.id for process in cluster.processes} | {CLIENTS: FIRST_CLIENT_ADDRESS}
        self._proposers = agents_playing(cluster.plan, "proposer")
        self._leader = self._proposers[0]
        self._prepares = 0
        """How often a node has begun phase 1."""
        self._campaigning: set[int] = set()
        """The agents that prepare or lead a ballot."""
        self._failing_disks: dict[int, tuple[str, int]] = {}
        """Agent -> (the kind of error that awaits it, the bytes on its disk when that was arranged)."""
        self._index = 0
        self._actions: dict[str, Callable[[Step, SimulatedProcess, Exchange], None]] = {
            "elect": self._elect,
            "request": self._request,
            "retry": self._retry,
            "give-up": self._give_up,
            "tick": self._tick,
            "late": self._deliver_old,
            "repeat": self._deliver_old,
            "crash": self._crash,
            "disk-error": self._break_disk,
            "members": self._change_members,
        }
        cluster.observer.listen(
            {
                "leader": self._on_leader,
                "prepare": self._on_prepare,
                "step_down": self._on_idle,
                "started": self._on_idle,
            }
        )

    def play(self) -> None:
        for process in self._cluster.processes:
            self._cluster.start(process)
            self._cluster.run_locally(process, syncs=True)
        for index, step in enumerate(self._cluster.plan.steps):
            self._index = index
            self._play(step)
        self._cluster.check_addresses()

    def cut_all_power(self) -> None:
        """End the run with a restart from what is durable, which the oracles compare with what each node has said."""
        cluster = self._cluster
        for agent in list(self._failing_disks):
            self._repair_disk(agent)
        cluster.next_event()
        names = tuple(process.name for process in cluster.processes)
        evidence = self._nemesis.power_cut([process.id for process in cluster.processes], "lost", cluster.plan.seed)
        self._nemesis.record("begin", UNPLANNED, "power", names, evidence)
        for process in cluster.processes:
            cluster.next_event()
            cluster.start(process)
        self._nemesis.record("end", UNPLANNED, "power", names, {})

    def _play(self, step: Step) -> None:
        cluster = self._cluster
        addresses = self._addresses
        process = cluster.processes[self._leader if step.node == LEADER else addresses[step.node]]
        cluster.next_event()
        self._nemesis.record("note", UNPLANNED, STEP_NOTE, (process.name,), {"index": self._index})
        cluster.network.entry = process.id
        group = {process.id, *(addresses[name] for name in step.peers)}
        exchange = Exchange(cluster, group, {addresses[name] for name in step.unsynced}, step.held, step.seed)
        exchange.hold_back()
        self._actions[step.do](step, process, exchange)
        if self._failing_disks:
            self._repair_failed_disks()

    # -- elections and time

    def _elect(self, step: Step, first: SimulatedProcess, exchange: Exchange) -> None:
        """The pre-vote is not disturbed, since it changes nothing. The step's rounds begin with the Prepare."""
        candidates = [first, *(process for process in exchange.processes if process is not first)]
        for candidate in candidates:
            if candidate.id in self._proposers and self._campaigns(candidate, exchange):
                exchange.run(step.rounds)
                return

    def _campaigns(self, candidate: SimulatedProcess, exchange: Exchange) -> bool:
        """Let the candidate time out. Returns whether it has begun phase 1."""
        prepares = self._prepares
        for _ in range(TRIES_PER_CANDIDATE):
            for voter in exchange.processes:
                if voter is not candidate:  # a voter that has lately heard a leader refuses
                    self._cluster.advance(voter, self._timing.election_timeout_ns)
            exchange.run_locally(exchange.processes)
            self._time_out(candidate, exchange)
            for _ in range(PRE_VOTE_ROUNDS):
                if self._prepares == prepares:
                    exchange.run_reliably(1)
            if self._prepares > prepares:
                return True
        return False

    def _time_out(self, candidate: SimulatedProcess, exchange: Exchange) -> None:
        """Move the candidate's clock past all of its timers. One with a ballot needs that twice: it first steps down."""
        cluster = self._cluster
        for _ in range(2 if candidate.id in self._campaigning else 1):
            exchange.hold_back()
            cluster.advance(
                candidate, max(self._timing.election_timeout_ns + 1, cluster.until_last_timer_ns(candidate))
            )
            cluster.run_locally(candidate, syncs=True)

    def _tick(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        for _ in range(step.count):
            exchange.hold_back()
            self._cluster.operators.ask_again()
            exchange.deliver_requests()
            for member in exchange.processes:
                self._cluster.advance(member, self._timing.heartbeat_ns)
            exchange.run(step.rounds)

    def _on_leader(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self._leader = agent

    def _on_prepare(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self._prepares += 1
        self._campaigning.add(agent)

    def _on_idle(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self._campaigning.discard(agent)

    # -- clients

    def _request(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        """As many clients as are idle ask at once. If none is, the one that has waited longest gives up."""
        load = self._cluster.load
        left = step.count
        while left and load.up:
            exchange.hold_back()
            if not load.clients.idle:
                self._client_event(load.clients.time_out, 1)
            at_once = min(left, load.clients.idle)
            left -= max(1, at_once)
            self._client_event(load.clients.begin_now, at_once)
            exchange.deliver_requests()
            exchange.run(step.rounds)

    def _retry(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        self._client_event(self._cluster.load.clients.retry_now)
        exchange.deliver_requests()
        exchange.run(step.rounds)

    def _give_up(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        self._client_event(self._cluster.load.clients.time_out, step.count)

    def _client_event(self, event: Callable[..., None], *arguments: int) -> None:
        load = self._cluster.load
        self._cluster.next_event()
        if load.up:
            load.step(event, self._cluster.loop.now_ns, *arguments)

    def _change_members(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        """The first reply only tells the operator which membership to change, so it asks twice."""
        operators = self._cluster.operators
        operators.begin(
            self._index, [MemberChange(*(self._addresses.get(name, NO_NODE) for name in (step.add, step.remove)))]
        )
        exchange.deliver_requests()
        exchange.deliver(
            [packet for packet in self._cluster.network.take_new() if packet.target == FIRST_CLIENT_ADDRESS]
        )
        operators.ask_again()
        exchange.deliver_requests()
        exchange.run(step.rounds)

    # -- old messages

    def _deliver_old(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        """Choose a kind of message first, or heartbeats would crowd out the rest. Recent messages are more likely."""
        by_kind: dict[type, list[Packet]] = {}
        repeats = step.do == "repeat"
        for packet in self._cluster.network.packets:
            if packet.target == process.id and packet.source in exchange.group and bool(packet.deliveries) == repeats:
                by_kind.setdefault(type(packet.message), []).append(packet)
        kinds = list(by_kind.values())
        chosen: list[Packet] = []
        while kinds and len(chosen) < step.count:
            index = below(exchange.draw, len(kinds))
            packets = kinds[index]
            age = int(exchange.draw() ** 2 * len(packets))
            chosen.append(packets.pop(-1 - age))
            if not packets:
                del kinds[index]
        exchange.deliver(chosen)
        exchange.run(step.rounds)

    # -- crashes and disks

    def _crash(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        nemesis = self._nemesis
        if step.how in POWER_CUTS:
            nemesis.power_cut([process.id], step.how, step.seed)
        else:
            nemesis.kill([process.id])
        if step.how in DISK_DAMAGES:
            kind, _, record = step.how.partition("-")
            self._disk_fault(kind, process, {"record": record}, step.seed)
        self._cluster.next_event()
        self._cluster.start(process)
        exchange.run(step.rounds)

    def _break_disk(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        if process.id not in self._failing_disks:
            self._failing_disks[process.id] = (step.how, _disk_bytes(process))
            self._disk_fault(step.how, process, {}, step.seed)

    def _disk_fault(self, kind: str, process: SimulatedProcess, params: dict[str, Any], seed: int) -> None:
        evidence = self._nemesis.disk_fault(UNPLANNED, kind, [process.id], params, seed)
        self._nemesis.record("begin", UNPLANNED, kind, (process.name,), evidence)

    def _repair_failed_disks(self) -> None:
        """A disk works again after the step in which it failed. A node that stopped for that reason restarts."""
        for agent, (kind, size) in list(self._failing_disks.items()):
            process = self._cluster.processes[agent]
            has_failed = _disk_bytes(process) != size if kind == "disk_full" else not process.disk.fail_next_sync
            if has_failed or not process.up:
                self._repair_disk(agent)
                self._cluster.next_event()
                self._cluster.start(process)

    def _repair_disk(self, agent: int) -> None:
        kind, _ = self._failing_disks.pop(agent)
        self._nemesis.heal_disk(UNPLANNED, kind, [agent])


def _disk_bytes(process: SimulatedProcess) -> int:
    return sum(len(file.data) for file in process.disk.files.values())
