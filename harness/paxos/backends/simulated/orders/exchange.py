"""One step's exchange of messages: a group of nodes talks for some rounds, and hears nobody else."""

from collections.abc import Iterable
from random import Random

from harness.paxos.backends.simulated.orders.cluster import OrderedCluster
from harness.paxos.backends.simulated.orders.network import Packet
from harness.paxos.backends.simulated.process import SimulatedProcess
from paxos_impl.messages import FIRST_CLIENT_ADDRESS

BATCHED = 0.5
"""The chance that a node gets the messages of a round as one batch, rather than one by one."""


class Exchange:
    """``group``: addresses, perhaps with that of the clients. ``unsynced``: the agents whose syncs do not end."""

    def __init__(self, cluster: OrderedCluster, group: set[int], unsynced: set[int], held: float, seed: int) -> None:
        self.cluster = cluster
        self.group = group
        self.unsynced = unsynced
        self.held = held
        self.draw = Random(seed).random
        self.processes = [process for process in cluster.processes if process.id in group]

    def hold_back(self) -> None:
        """Deliver none of the messages that have been sent so far."""
        self.cluster.network.take_new()

    def run(self, rounds: int) -> None:
        self.run_locally(self.processes)
        for _ in range(rounds):
            if not self.deliver(self._passing(self.held)):
                return

    def run_reliably(self, rounds: int) -> None:
        for _ in range(rounds):
            self.deliver(self._passing(0.0))

    def deliver_requests(self) -> None:
        """Deliver what the clients have just sent. They can always reach a node, even if its replies are held back."""
        self.deliver([packet for packet in self.cluster.network.take_new() if packet.source == FIRST_CLIENT_ADDRESS])

    def deliver(self, packets: list[Packet]) -> bool:
        """Play one round with these messages, in random order. Returns whether there were any."""
        draw = self.draw
        cluster = self.cluster
        inboxes: dict[int, list[Packet]] = {}
        for packet in packets:
            inbox = inboxes.setdefault(packet.target, [])
            inbox.insert(int(draw() * (len(inbox) + 1)), packet)
        for target, inbox in inboxes.items():
            if len(inbox) == 1 or draw() < BATCHED:
                cluster.deliver(target, inbox)
            else:
                for packet in inbox:
                    cluster.deliver(target, (packet,))
            if target != FIRST_CLIENT_ADDRESS:
                cluster.run_locally(cluster.processes[target], syncs=target not in self.unsynced)
        return bool(packets)

    def run_locally(self, processes: Iterable[SimulatedProcess]) -> None:
        for process in processes:
            self.cluster.run_locally(process, syncs=process.id not in self.unsynced)

    def _passing(self, held: float) -> list[Packet]:
        group = self.group
        packets = [
            packet for packet in self.cluster.network.take_new() if packet.source in group and packet.target in group
        ]
        if held:
            return [packet for packet in packets if self.draw() >= held]
        return packets
