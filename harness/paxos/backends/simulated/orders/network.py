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
        self._taken = 0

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
