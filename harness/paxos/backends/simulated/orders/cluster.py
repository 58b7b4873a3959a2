"""A simulated cluster in which the caller decides when a message arrives, a timer fires and a sync ends.

A node's clock stands still until ``advance`` moves it. The run's own time only numbers the events, for the oracles, the
history and the drawings. No node sees it.
"""

from collections.abc import Sequence
from typing import Unpack

from harness.paxos.backends.simulated.cluster import Options, SimulatedCluster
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
        self.syncing: dict[int, Node] = {}
        """The incarnation of each agent that has begun a sync and waits for its end."""
        self._due: set[int] = set()
        """The agents that have set a timer without a delay."""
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
        deadline_ns = None if process.node is None else process.node.deadline_ns()
        if deadline_ns is not None and deadline_ns <= process.clock.read_ns(0):
            self.next_event()
            self._step(process, self._fire_timers, process.node)

    def until_last_timer_ns(self, process: SimulatedProcess) -> int:
        if process.node is None or not process.node.timers:
            return 0
        return max(process.node.timers.values()) - process.clock.read_ns(0)

    def run_locally(self, process: SimulatedProcess, *, syncs: bool) -> None:
        """Let the agent do what needs neither a message nor time: fire its due timers, and perhaps end its syncs."""
        agent = process.id
        for _ in range(MAX_SYNCS_IN_A_ROW):
            if agent in self._due:
                self._due.remove(agent)
                self.advance(process, 0)
            elif syncs and agent in self.syncing:
                if self.syncing.pop(agent) is process.node:  # otherwise it has crashed since
                    self.next_event()
                    self._step(process, self._handle_synced, process)
            else:
                return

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

    # -- instead of scheduling events

    def _schedule_wake(self, process: SimulatedProcess, deadline_ns: int) -> None:
        if deadline_ns <= process.clock.read_ns(0):
            self._due.add(process.id)

    def _begin_sync(self, process: SimulatedProcess, node: Node) -> None:
        node.begin_sync()
        self._on_sync_begun(process.id, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
        self.syncing[process.id] = node
