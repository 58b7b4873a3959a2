"""The simulated network: when, how often and whether a message arrives.

Injects: a latency with jitter on every link (which alone reorders messages), and the link faults of
``nemesis.faults.active_links``: loss, duplicates, delay, reordering, one-way cuts, throttle. A message that is in
flight when a partition begins still arrives, and so do messages that an agent sent before it was restarted. Does not
inject: damaged messages, loss without a fault, a limit on the number of messages in flight.

There is one random stream for each directed link, so that removing a fault from a plan does not change the other links.
"""

from collections.abc import Callable, Sequence
from heapq import heappush
from math import floor
from random import Random

from harness.paxos.backends.simulated.loop import Act, EventLoop
from nemesis.faults.active_links import UNTOUCHED, Links
from nemesis.faults.messages import CLIENTS, Link
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, AnyMessage

Sender = tuple[int, int]
"""(address, incarnation of the process at that address)"""
Route = tuple[Callable[[], float], Link]
"""A link's random stream, and the key under which its faults are looked up."""


class SimulatedNetwork:
    """``deliver(target, sender, message)`` is called when a message arrives."""

    def __init__(self, plan: Plan, loop: EventLoop, deliver: Act) -> None:
        self.loop = loop
        self.deliver = deliver
        self.links = Links(plan.seed)
        self._rules_of = self.links.by_link
        self.decisions = 0
        """The number of messages sent so far, whether delivered or lost."""
        self.on_message: Callable[[int, int, AnyMessage, Sequence[int]], None] | None = None
        """If messages are recorded: called with (source, target, message, arrival times).

        A lost message has no times.
        """
        self.on_delay: Callable[[int, int, int], None] = lambda source, target, length_ns: None
        """Called for a message that a fault or a full link delays."""
        self._latency_ns = plan.network.latency_ns
        self._jitter_ns = float(plan.network.jitter_ns)  # it is only multiplied by floats
        self._seed = plan.seed
        self._routes: dict[int, dict[int, Route]] = {}
        """The route of each link, keyed by source and then by target."""

    def quiet_at_ns(self) -> int:
        """When the last message in flight arrives. A heal is complete only then."""
        arrivals_ns = (time_ns for time_ns, _, act, *_ in self.loop.queue if act == self.deliver)
        return max(arrivals_ns, default=self.loop.now_ns)

    def send(self, sender: Sender, target: int, message: AnyMessage) -> None:
        self.decisions += 1
        source, _ = sender
        try:
            draw, link = self._routes[source][target]
        except KeyError:
            draw, link = self._new_route(source, target)
        loop = self.loop
        arrives_ns = loop.now_ns + self._latency_ns + floor(draw() * self._jitter_ns)
        # The same as ``loop.at``, without the call: most events of a run are messages.
        if self._rules_of and link in self._rules_of:
            fate = self.links.fate(*link, loop.now_ns)  # the extra delay of each copy; empty if it is lost
            for extra_ns in fate:
                self.on_delay(source, target, extra_ns)
                heappush(
                    loop.queue, (arrives_ns + extra_ns, next(loop.sequence), self.deliver, target, sender, message)
                )
        else:
            fate = UNTOUCHED
            heappush(loop.queue, (arrives_ns, next(loop.sequence), self.deliver, target, sender, message))
        if self.on_message is not None:
            self.on_message(source, target, message, arrivals(arrives_ns, fate))

    def travel_ns(self, source: int, target: int) -> list[int]:
        """The travel time of each copy of a message sent now; empty if it is lost."""
        try:
            draw, link = self._routes[source][target]
        except KeyError:
            draw, link = self._new_route(source, target)
        return arrivals(self._latency_ns + floor(draw() * self._jitter_ns), self.links.fate(*link, self.loop.now_ns))

    def _new_stream(self, source: int, target: int) -> Callable[[], float]:
        return Random(f"{self._seed}/latency/{source}>{target}").random

    def _new_route(self, source: int, target: int) -> Route:
        link = (source, target)
        if source >= FIRST_CLIENT_ADDRESS:
            link = (CLIENTS, target)
        elif target >= FIRST_CLIENT_ADDRESS:
            link = (source, CLIENTS)
        route = self._new_stream(source, target), link
        self._routes.setdefault(source, {})[target] = route
        return route


def arrivals(first_ns: int, delays_ns: Sequence[int]) -> list[int]:
    return [first_ns + delay_ns for delay_ns in delays_ns]
