"""One step's exchange of messages: a group of nodes talks for some rounds, and hears nobody else."""

from collections.abc import Iterable
from random import Random

from harness.paxos.backends.simulated.orders.cluster import OrderedCluster
from harness.paxos.backends.simulated.orders.network import Packet
from harness.paxos.backends.simulated.process import SimulatedProcess
from nemesis.draws import below
from nemesis.plan.clockless_steps import PHASE_1_ROUNDS, Step
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, Detour, Relayed

BATCHED = 0.5
"""The chance that a node gets the messages of a round as one batch, rather than one by one."""
_DETOUR_MESSAGES = (Detour, Relayed)


class Exchange:
    """``group``: addresses, perhaps with that of the clients. ``unsynced``: the agents whose syncs do not end."""

    def __init__(self, cluster: OrderedCluster, group: set[int], unsynced: set[int], step: Step) -> None:
        self.cluster = cluster
        self.group = group
        self.unsynced = unsynced
        self.step = step
        self.draw = Random(step.seed).random
        self.processes = [process for process in cluster.processes if process.id in group]

    def hold_back(self) -> None:
        """Deliver none of the messages that have been sent so far."""
        self.cluster.network.take_new()

    def run(self) -> None:
        """Play the step's rounds."""
        step = self.step
        self.run_locally(self.processes)
        for number in range(step.rounds):
            packets = self._new_in_group()
            if step.held and not (step.do == "elect" and number < PHASE_1_ROUNDS):
                packets = [packet for packet in packets if self.draw() >= step.held]
            if not packets:
                return
            self.deliver(packets + self._stragglers(packets) if step.stragglers else packets)

    def run_undisturbed_round(self) -> None:
        self.deliver(self._new_in_group())

    def old_messages(self, target: int, *, delivered: bool) -> list[Packet]:
        """Choose the step's ``count`` of the old messages from the group. Rare kinds are as likely as heartbeats."""
        kinds = [
            [packet for packet in packets if packet.source in self.group and bool(packet.deliveries) == delivered]
            for packets in self.cluster.network.old_messages(target).values()
        ]
        chosen: list[Packet] = []
        while (kinds := [packets for packets in kinds if packets]) and len(chosen) < self.step.count:
            packets = kinds[below(self.draw, len(kinds))]
            chosen.append(packets.pop(below(self.draw, len(packets))))
        return chosen

    def deliver_requests(self) -> None:
        """Deliver what the clients have just sent. They can always reach a node, even if its replies are held back."""
        self.deliver([packet for packet in self.cluster.network.take_new() if packet.source == FIRST_CLIENT_ADDRESS])

    def deliver(self, packets: list[Packet]) -> None:
        """Play one round with these messages, in random order."""
        draw = self.draw
        cluster = self.cluster
        inboxes: dict[int, list[Packet]] = {}
        for packet in packets:
            if inbox := inboxes.get(packet.target):
                inbox.insert(int(draw() * (len(inbox) + 1)), packet)
            else:
                inboxes[packet.target] = [packet]
        for target, inbox in inboxes.items():
            if len(inbox) == 1 or draw() < BATCHED:
                cluster.deliver(target, inbox)
            else:
                for packet in inbox:
                    cluster.deliver(target, (packet,))
            if target != FIRST_CLIENT_ADDRESS:
                cluster.run_locally(cluster.processes[target], syncs=target not in self.unsynced)

    def run_locally(self, processes: Iterable[SimulatedProcess]) -> None:
        for process in processes:
            self.cluster.run_locally(process, syncs=process.id not in self.unsynced)

    def _new_in_group(self) -> list[Packet]:
        group = self.group
        held_kinds = () if self.step.detours else _DETOUR_MESSAGES
        return [
            packet
            for packet in self.cluster.network.take_new()
            if packet.target in group and packet.source in group and type(packet.message) not in held_kinds
        ]

    def _stragglers(self, packets: list[Packet]) -> list[Packet]:
        """Old messages of the same kinds, from any node: a node is most easily misled by the answer that it waits for."""
        stragglers = []
        for target, kind in dict.fromkeys((packet.target, type(packet.message)) for packet in packets):
            old = self.cluster.network.old_messages(target).get(kind, [])
            if target == FIRST_CLIENT_ADDRESS and not self.cluster.plan.client_links_faulty:
                old = [packet for packet in old if not packet.deliveries]  # a client counts its refusals
            if old and old[0].source != FIRST_CLIENT_ADDRESS:  # not every plan allows a request to arrive twice
                indexes = {below(self.draw, len(old)) for _ in range(self.step.stragglers)}
                stragglers += [old[index] for index in sorted(indexes)]
        return stragglers
