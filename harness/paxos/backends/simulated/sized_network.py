"""The simulated network for plans with ``costs``: a message occupies its link for its size divided by the link's rate.

Each direction is a separate link, and all clients share one. Everything else is as in ``network.py``.
"""

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender, SimulatedNetwork, arrivals
from harness.paxos.backends.simulated.processor import Processor
from nemesis.plan import Costs, Plan
from paxos_impl.messages import AnyMessage

SECOND_NS = 1_000_000_000


class SizedNetwork(SimulatedNetwork):
    """``deliver(target, (sender, size), message)`` is called when a message has arrived whole."""

    def __init__(
        self,
        plan: Plan,
        costs: Costs,
        loop: EventLoop,
        deliver: Callable[..., None],
        processors: Mapping[int, Processor],
    ) -> None:
        super().__init__(plan, loop, deliver)
        self._ns_per_byte = SECOND_NS / costs.link_bytes_per_second if costs.link_bytes_per_second else 0.0
        self._processors = processors
        """The simulated processor of each agent, keyed by address.

        Clients have none, so their encoding takes no time.
        """
        self._free_ns: dict[tuple[int, int], int] = {}
        """(source, target) -> when everything sent so far has left that link."""
        self._encode: Callable[[Any], bytes] = msgspec.msgpack.Encoder(enc_hook=lambda _: None).encode
        self._encoded: AnyMessage | None = None
        """The last message sent. Consecutive sends of it are encoded once."""
        self._size = 0

    def send(self, sender: Sender, target: int, message: AnyMessage) -> None:
        self.decisions += 1
        source, _ = sender
        now_ns = self.loop.now_ns
        is_new = message is not self._encoded
        if is_new:
            self._encoded = message
            self._size = len(self._encode(message))
        size = self._size
        processor = self._processors.get(source)
        link = (source, target)
        bytes_to_encode = size if is_new else 0
        leaves_ns = now_ns if processor is None else processor.send(bytes_to_encode, now_ns)
        gone_ns = max(leaves_ns, self._free_ns.get(link, 0)) + int(size * self._ns_per_byte)
        self._free_ns[link] = gone_ns
        times_ns = arrivals(gone_ns, self.travel_ns(source, target))
        for at_ns in times_ns:
            self.on_delay(source, target, at_ns - now_ns - self._latency_ns)
            self.loop.at(at_ns, self.deliver, target, (sender, size), message)
        if self.on_message is not None:
            self.on_message(source, target, message, times_ns)
