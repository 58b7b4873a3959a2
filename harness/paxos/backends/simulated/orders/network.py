"""A network that delivers nothing by itself. It keeps every message, so that a step can deliver it, late or again."""

from harness.paxos.backends.simulated.loop import Act, EventLoop
from harness.paxos.backends.simulated.network import Sender, SimulatedNetwork
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, AnyMessage


class Packet:
    """A message on its way. All clients share the address ``FIRST_CLIENT_ADDRESS``."""

    __slots__ = ("deliveries", "message", "sender", "sent_ns", "source", "target")

    def __init__(self, sender: Sender, target: int, message: AnyMessage, sent_ns: int) -> None:
        self.sender = sender
        self.source = sender[0]
        self.target = target
        self.message = message
        self.sent_ns = sent_ns
        self.deliveries = 0


class HoldingNetwork(SimulatedNetwork):
    def __init__(self, plan: Plan, loop: EventLoop, deliver: Act) -> None:
        super().__init__(plan, loop, deliver)
        self.packets: list[Packet] = []
        """All messages of the run, in the order in which they were sent."""
        self.entry = 0
        """The node that gets the clients' requests, whichever they address, as if behind a load balancer."""
        self._old: dict[int, dict[type, list[Packet]]] = {}
        # Positions in ``packets``.
        self._taken = 0
        self._step_begins = 0
        self._indexed = 0

    def send(self, sender: Sender, target: int, message: AnyMessage) -> None:
        self.decisions += 1
        if sender[0] == FIRST_CLIENT_ADDRESS:
            target = self.entry
        elif target > FIRST_CLIENT_ADDRESS:
            target = FIRST_CLIENT_ADDRESS
        self.packets.append(Packet(sender, target, message, self.loop.now_ns))

    def take_new(self) -> list[Packet]:
        """The messages that were sent since the last call."""
        new = self.packets[self._taken :]
        self._taken = len(self.packets)
        return new

    def begin_step(self) -> None:
        """All messages so far are old from now on, and none of them is on its way."""
        self._taken = self._step_begins = len(self.packets)

    def old_messages(self, target: int) -> dict[type, list[Packet]]:
        """The messages that earlier steps have sent to the target, delivered or not, by kind and the oldest first."""
        for packet in self.packets[self._indexed : self._step_begins]:
            self._old.setdefault(packet.target, {}).setdefault(type(packet.message), []).append(packet)
        self._indexed = self._step_begins
        return self._old.get(target, {})
