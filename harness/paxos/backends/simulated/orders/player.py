"""Plays the steps of a plan. It treats a node as a host does: it delivers messages, moves its clock, and crashes it."""

from collections.abc import Callable
from typing import Any

from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.backends.simulated.orders.cluster import OrderedCluster
from harness.paxos.backends.simulated.orders.exchange import Exchange
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.oracles.events import Unused
from harness.paxos.system import agents_playing
from harness.record.rows import UNPLANNED, FaultEvent
from nemesis.backend_interface import MemberChange
from nemesis.plan.clockless_steps import CLIENTS, DISK_DAMAGES, LEADER, POWER_CUTS, STEP_NOTE, Step
from nemesis.wording.clockless_steps import describe_step
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_NODE

PRE_VOTE_ROUNDS = 2
SILENT_TIMEOUTS = (1, 20)
"""How many election timeouts pass before each try of a candidate.

The first pre-vote may only teach it the current round, and a node that has met slow links or disks waits longer.
"""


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
            "give_up": self._give_up,
            "tick": self._tick,
            "late": self._deliver_old,
            "repeat": self._deliver_old,
            "crash": self._crash,
            "disk_error": self._break_disk,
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
        if cluster.observer.recording is not None:
            facts = {"do": step.do, "text": describe_step(step, process.name)}
            note = FaultEvent(cluster.loop.now_ns, "note", UNPLANNED, STEP_NOTE, (process.name,), facts)
            cluster.observer.recording.faults.append(note)
        cluster.network.entry = process.id
        group = {process.id, *(addresses[name] for name in step.peers)}
        exchange = Exchange(cluster, group, {addresses[name] for name in step.unsynced}, step)
        cluster.network.begin_step()
        self._actions[step.do](step, process, exchange)
        if self._failing_disks:
            self._repair_failed_disks()

    # -- elections and time

    def _elect(self, step: Step, first: SimulatedProcess, exchange: Exchange) -> None:
        """The pre-vote is not disturbed, since it changes nothing. The step's rounds begin with the Prepare."""
        candidates = [first, *(process for process in exchange.processes if process is not first)]
        for candidate in candidates:
            if candidate.id in self._proposers and self._campaigns(candidate, exchange):
                exchange.run()
                return

    def _campaigns(self, candidate: SimulatedProcess, exchange: Exchange) -> bool:
        """Let the candidate time out. Returns whether it has begun phase 1."""
        prepares = self._prepares
        for timeouts in SILENT_TIMEOUTS:
            silence_ns = timeouts * self._timing.election_timeout_ns
            for voter in exchange.processes:
                if voter is not candidate:  # a voter that has lately heard a leader refuses
                    self._cluster.advance(voter, silence_ns)
            exchange.run_locally(exchange.processes)
            self._time_out(candidate, silence_ns, exchange)
            for _ in range(PRE_VOTE_ROUNDS):
                if self._prepares == prepares:
                    exchange.run_undisturbed_round()
            if self._prepares > prepares:
                return True
        return False

    def _time_out(self, candidate: SimulatedProcess, silence_ns: int, exchange: Exchange) -> None:
        """Move the candidate's clock past all of its timers. One with a ballot needs that twice: it first steps down."""
        if candidate.id in self._campaigning:
            self._pass_all_timers(candidate, silence_ns, exchange)
            if self._timing.adaptive:
                self._await_step_down(candidate, silence_ns, exchange)
        self._pass_all_timers(candidate, silence_ns, exchange)

    def _await_step_down(self, candidate: SimulatedProcess, silence_ns: int, exchange: Exchange) -> None:
        """An adaptive leader takes a jump of its clock for a pause, so the silence must pass in heartbeat intervals."""
        heartbeat_ns = self._timing.heartbeat_ns
        for _ in range(silence_ns // heartbeat_ns + 1):
            if candidate.id in self._campaigning:
                self._pass_time(candidate, heartbeat_ns, exchange)

    def _pass_all_timers(self, process: SimulatedProcess, least_ns: int, exchange: Exchange) -> None:
        self._pass_time(process, max(least_ns + 1, self._cluster.until_last_timer_ns(process)), exchange)

    def _pass_time(self, process: SimulatedProcess, length_ns: int, exchange: Exchange) -> None:
        exchange.hold_back()
        self._cluster.advance(process, length_ns)
        self._cluster.run_locally(process, syncs=True)

    def _tick(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        """The node's clock moves first, so that its peers hear its heartbeat before they could time out."""
        cluster = self._cluster
        peers = [peer for peer in exchange.processes if peer is not process]
        for _ in range(step.count):
            for nodes in ([process], peers):
                exchange.hold_back()
                for node in nodes:
                    cluster.advance(node, self._timing.heartbeat_ns)
                exchange.run()
            if cluster.operators.ask_again():
                exchange.deliver_requests()
                exchange.run()

    def _on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._leader = agent

    def _on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._prepares += 1
        self._campaigning.add(agent)

    def _on_idle(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._campaigning.discard(agent)

    # -- clients

    def _request(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        """As many clients as are idle ask at once. If none is, one gives up."""
        load = self._cluster.load
        left = step.count
        while left and load.up:
            exchange.hold_back()
            if not load.clients.idle:
                self._client_event(load.clients.time_out, exchange.draw)
            at_once = min(left, load.clients.idle)
            left -= max(1, at_once)
            self._client_event(load.clients.begin_now, at_once)
            exchange.deliver_requests()
            exchange.run()

    def _retry(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        self._client_event(self._cluster.load.clients.retry_now)
        exchange.deliver_requests()
        exchange.run()

    def _give_up(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        for _ in range(step.count):
            self._client_event(self._cluster.load.clients.time_out, exchange.draw)

    def _client_event(self, event: Callable[..., None], *arguments: Any) -> None:
        load = self._cluster.load
        self._cluster.next_event()
        if load.up:
            load.step(event, self._cluster.loop.now_ns, *arguments)

    def _change_members(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        change = MemberChange(self._addresses.get(step.add, NO_NODE), self._addresses.get(step.remove, NO_NODE))
        self._cluster.operators.begin(self._index, [change])
        exchange.deliver_requests()
        exchange.run()
        self._tick(step, process, exchange)

    # -- old messages

    def _deliver_old(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        exchange.deliver(exchange.old_messages(process.id, delivered=step.do == "repeat"))
        exchange.run()

    # -- crashes and disks

    def _crash(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        nemesis = self._nemesis
        for _ in range(step.syncs):
            self._cluster.end_sync(process)
        if step.how in ("kill", "corrupt-newest"):  # with a power cut, no node could notice that damage (``marker.py``)
            nemesis.kill([process.id])
        else:
            nemesis.power_cut([process.id], step.how if step.how in POWER_CUTS else "lost", step.seed)
        if step.how in DISK_DAMAGES:
            kind, _, record = step.how.partition("-")
            self._disk_fault(kind, process, {"record": record}, step.seed)
        self._cluster.next_event()
        self._cluster.start(process)
        exchange.run()

    def _break_disk(self, step: Step, process: SimulatedProcess, exchange: Exchange) -> None:
        if process.id not in self._failing_disks:
            self._failing_disks[process.id] = (step.how, _disk_bytes(process))
            self._disk_fault(step.how, process, {}, step.seed)

    def _disk_fault(self, kind: str, process: SimulatedProcess, params: dict[str, Any], seed: int) -> None:
        evidence = self._nemesis.disk_fault(UNPLANNED, kind, [process.id], params, seed)
        self._nemesis.record("note", UNPLANNED, kind, (process.name,), evidence)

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
