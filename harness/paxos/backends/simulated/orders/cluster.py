"""A simulated cluster in which the caller decides when a message arrives, a timer fires and a sync ends.

A node's clock stands still until ``advance`` moves it. The run's own time only numbers the events, for the oracles, the
history and the drawings. No node sees it.
"""

from collections.abc import Sequence
from typing import Any, Unpack

from harness.paxos.backends.simulated.cluster import Event, Options, SimulatedCluster
from harness.paxos.backends.simulated.exits import end_by_exception
from harness.paxos.backends.simulated.orders.network import HoldingNetwork, Packet
from harness.paxos.backends.simulated.process import SimulatedProcess
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_BALLOT
from paxos_impl.node import Node

EVENT_NS = 1_000_000
"""The run's time between two events."""
MAX_SYNCS_IN_A_ROW = 20
"""A node that keeps syncing or setting timers without delay must not keep the others from their turn."""


class OrderedCluster(SimulatedCluster):
    network_class = HoldingNetwork
    network: HoldingNetwork

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        super().__init__(plan, **options)
        self._syncing: dict[int, Node] = {}
        """The incarnation of each agent that has begun a sync and waits for its end."""
        self._due: set[int] = set()
        """The agents that have set a timer without a delay."""
        self._clocks_ns = [0] * len(self.processes)
        """What each agent's clock shows. This is quicker to read than ``process.clock``."""
        for process in self.processes:
            process.clock.set(0, rate=0.0)
            process.clock_is_true = False  # this also turns off the checks that need to know how old a message is

    def next_event(self) -> None:
        self.loop.now_ns += EVENT_NS

    def deliver(self, target: int, packets: Sequence[Packet]) -> None:
        """Hand the messages to their target, as one batch. They are lost if it is down."""
        self.loop.now_ns += EVENT_NS
        for packet in packets:
            packet.deliveries += 1
        if target == FIRST_CLIENT_ADDRESS:
            for packet in packets:
                self._deliver_to_client(target, packet.sender, packet.message)
            return
        process = self.processes[target]
        if process.node is None:
            return
        now_ns = self.loop.now_ns
        batch = []
        for packet in packets:
            self._digest_block.append((target, packet.sender, packet.message))
            self.seen_messages.arrived(process, packet.sender, packet.message)
            batch.append((packet.sender, packet.message))
            if self.observer.recording is not None:
                self.observer.record_message(packet.source, target, packet.message, (now_ns,), packet.sent_ns)
        self._step(process, process.node.handle, batch)

    def advance(self, process: SimulatedProcess, by_ns: int) -> None:
        """Move the agent's clock, and fire the timers that are then due."""
        process.clock.set(self.loop.now_ns, jump_ns=by_ns)
        self._clocks_ns[process.id] += by_ns
        deadline_ns = None if process.node is None else process.node.deadline_ns()
        if deadline_ns is not None and deadline_ns <= self._clocks_ns[process.id]:
            self.next_event()
            self._step(process, self._fire_timers, process.node)

    def until_last_timer_ns(self, process: SimulatedProcess) -> int:
        if process.node is None or not process.node.timers:
            return 0
        return max(process.node.timers.values()) - self._clocks_ns[process.id]

    def run_locally(self, process: SimulatedProcess, *, syncs: bool) -> None:
        """Let the agent do what needs neither a message nor time: fire its due timers, and perhaps end its syncs."""
        agent = process.id
        if agent not in self._syncing and agent not in self._due:
            return
        for _ in range(MAX_SYNCS_IN_A_ROW):
            if agent in self._due:
                self._due.remove(agent)
                self.advance(process, 0)
            elif syncs and agent in self._syncing:
                self.end_sync(process)
            else:
                return

    def end_sync(self, process: SimulatedProcess) -> None:
        """End the agent's sync, unless it has none, or has crashed since it began."""
        node = self._syncing.pop(process.id, None)
        if node is not None and node is process.node:
            self.next_event()
            self._step(process, self._handle_synced, process)

    def check_addresses(self) -> None:
        for packet in self.network.packets:
            if packet.target != FIRST_CLIENT_ADDRESS and packet.target not in self._by_address:
                self._misaddressed(packet.target, packet.source, packet.message)
                return

    def record_held_messages(self) -> None:
        """At the end of a recorded run, a message that has not arrived is lost."""
        for packet in self.network.packets:
            if not packet.deliveries and packet.target in self._by_address:
                self.observer.record_message(packet.source, packet.target, packet.message, (), packet.sent_ns)

    def _step(self, process: SimulatedProcess, event: Event, argument: Any) -> None:
        """Run one event of an agent, and send its messages. Its sync and its timers are only noted."""
        self.steps += 1
        node = process.node
        assert node is not None
        agent = process.id
        clock_ns = self._clocks_ns[agent]
        try:
            event(argument, clock_ns)
            if node.gate.outbox:
                self._send(process, node.gate)
            if node.log.wants_sync:
                node.begin_sync()
                self._on_sync_begun(agent, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
                self._syncing[agent] = node
            if clock_ns in node.timers.values():
                self._due.add(agent)
        except (Exception, SystemExit) as error:
            end_by_exception(self.observer, process, error)
