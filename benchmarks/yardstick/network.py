"""The simulator's transports. Each does only what the real one can do to its host.

A link goes one way. UDP loses, repeats and reorders messages. TCP turns all of that into delay, and loses messages only
when an end of their connection crashes.
"""

import math
from abc import ABC, abstractmethod
from collections import defaultdict
from dataclasses import dataclass, field
from random import Random

LATENCY_S = 0.002
RETRANSMISSION_S = 0.2


@dataclass
class Connection:
    last_arrival_s: float = 0.0
    broken_s: float = math.inf
    """What would arrive after this time is lost."""


@dataclass
class Link:
    latency_s: float
    """Without a fault it is constant, so that even UDP keeps the order."""
    cut_until_s: float = 0.0
    slow_until_s: float = 0.0
    delay_s: float = 0.0
    lossy_until_s: float = 0.0
    connection: Connection = field(default_factory=Connection)


class Network(ABC):
    LOSS = 0.3
    """The share of packets that a lossy link loses."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.links: defaultdict[tuple[int, int], Link] = defaultdict(lambda: Link(LATENCY_S * random.random()))

    @abstractmethod
    def arrivals(self, link: Link, now_s: float) -> list[float]:
        """When a message arrives that is sent now: never, once or twice."""

    @abstractmethod
    def disconnect(self, node: int, now_s: float) -> None:
        """The node has crashed, or starts again."""

    def _delay_s(self, link: Link, now_s: float) -> float:
        return link.delay_s * self.random.random() if now_s < link.slow_until_s else link.latency_s

    def _strikes(self, link: Link, now_s: float) -> bool:
        return now_s < link.lossy_until_s and self.random.random() < self.LOSS


class Udp(Network):
    def arrivals(self, link: Link, now_s: float) -> list[float]:
        if now_s < link.cut_until_s or self._strikes(link, now_s):
            return []
        arrivals = [now_s + self._delay_s(link, now_s)]
        if self._strikes(link, now_s):
            arrivals.append(now_s + self._delay_s(link, now_s))
        return arrivals

    def disconnect(self, node: int, now_s: float) -> None:
        """A datagram can outlive its sender, and reach the next incarnation of its receiver."""


class Tcp(Network):
    def arrivals(self, link: Link, now_s: float) -> list[float]:
        arrival_s = max(now_s, link.cut_until_s) + self._delay_s(link, now_s)
        if self._strikes(link, now_s):
            arrival_s += RETRANSMISSION_S
        link.connection.last_arrival_s = max(link.connection.last_arrival_s, arrival_s)
        return [link.connection.last_arrival_s]

    def disconnect(self, node: int, now_s: float) -> None:
        for (sender, receiver), link in self.links.items():
            if node in (sender, receiver):
                # What the node has just sent is on the wire, and needs no retransmission.
                link.connection.broken_s = now_s if node == receiver else now_s + LATENCY_S
                link.connection = Connection()
