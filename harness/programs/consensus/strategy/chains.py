"""A *chain* says where each ballot of an episode is stopped, and how.

For example, `first vote, then quorum` stops one ballot when it has a single vote. A rival then gets a quorum for another
value, and is stopped before anybody knows. The ballot after the last stop runs to its end, and here it hears of both values.

In a *plain* chain, each stop takes the ballot's proposer away with as many of its voters as the others can do without.
They return at the next stop. ``variations.py`` changes one such choice at a time.
"""

from collections.abc import Iterator
from enum import Enum
from itertools import pairwise, product
from typing import NamedTuple

from harness.programs.consensus.strategy.program import Printed
from nemesis.strategies.explored import BEFORE_ENDING

MAX_STOPS = 4
IDLE_STOP_SIZE = 0.7


class Point(Enum):
    """Where a ballot is stopped."""

    PROMISES = "quorum of promises"
    VOTE = "first vote"
    QUORUM = "quorum"
    LEARNED = "decision"
    REIGN = "several decisions"
    """The ballot has gone on to later instances, and the other nodes know their outcome."""
    REPLY = "reply"
    NEXT_ROUND = "second reply"
    WRITE = "write"
    RENAME = "replaced file"


FILE_POINTS = (Point.WRITE, Point.RENAME)
_AFTER_CHOICE = ((Point.QUORUM, Point.VOTE), (Point.QUORUM, Point.QUORUM))


class Way(Enum):
    """What happens to the ballot's proposer."""

    AWAY = ""
    MUTE = "the proposer still hears replies"
    DOWN = "the proposer is down"
    RESTARTS = "the proposer restarts and its voters leave"
    UNANSWERED = "the other agents crash before they have answered"
    FOR_GOOD = "the proposer is killed for good"


class Company(Enum):
    """Who leaves with the proposer."""

    VOTERS = ""
    HALF = "half of the nodes leave"


class Victim(Enum):
    """What happens to another acceptor."""

    NOBODY = ""
    LATE_REPLY = "an acceptor's replies are late"
    RESTARTED_TIMERS = "the other followers restart"
    """Their timers begin again, so the proposer that has just returned is the first to campaign."""
    NO_PROMISE = "an acceptor votes without having promised"
    NEXT_WRITE = "a node then crashes in a write"
    NOT_STORED = "a node has crashed just before it stored its vote"


class Restart(Enum):
    NOBODY = ""
    VOTERS = "the voters restart"
    ALL = "the proposer and all acceptors restart"
    """Only at a replaced file."""


class Ending(Enum):
    """How the agents of the last stop return. The last ballot has its quorum by then, so any chain can have any ending."""

    AT_ONCE = ""
    LATE = "its replies come after a timeout"
    UNINFORMED = "its proposer misses the decision"
    """On Queues, that takes a restart of the whole program."""
    RESTARTED = "its proposer is down"


class Stop(NamedTuple):
    point: Point
    way: Way = Way.AWAY
    company: Company = Company.VOTERS
    victim: Victim = Victim.NOBODY
    restart: Restart = Restart.NOBODY

    def __str__(self) -> str:
        choices = [choice.value for choice in (self.way, self.company, self.victim, self.restart) if choice.value]
        return f"{self.point.value} ({'; '.join(choices)})" if choices else self.point.value


class Chain(NamedTuple):
    stops: tuple[Stop, ...]
    has_lag: bool = False
    """Whether an acceptor misses some instances before the first stop, and returns there."""
    ending: Ending = Ending.AT_ONCE
    has_long_reign: bool = False
    """Whether many instances are decided in one ballot before the first stop."""

    def __str__(self) -> str:
        """It is the ``scenario`` of the episode's faults."""
        lag = "an acceptor lags; " if self.has_lag else ""
        reign = "after a long reign, " if self.has_long_reign else ""
        ending = f"{BEFORE_ENDING}{self.ending.value}" if self.ending.value else ""
        return f"{lag}{reign}stop at {', then '.join(map(str, self.stops))}{ending}"

    @property
    def points(self) -> list[Point]:
        return [stop.point for stop in self.stops]

    @property
    def size(self) -> float:
        """Its stops. One that can leave no new value for the next ballot to weigh counts more, so it comes later."""
        points = self.points
        without_vote = points[:-1].count(Point.PROMISES)
        after_choice = sum(pair in _AFTER_CHOICE for pair in pairwise(points))
        return len(points) + IDLE_STOP_SIZE * (without_vote + after_choice)

    def with_stop(self, position: int, stop: Stop) -> Chain:
        return self._replace(stops=(*self.stops[:position], stop, *self.stops[position + 1 :]))


def plain_chains(printed: Printed) -> Iterator[Chain]:
    """The shortest come first."""
    firsts, later, final = _points(printed)
    for length in range(MAX_STOPS):
        for points in product(firsts, *[later] * length):
            # A chosen value leaves later ballots no choice, so one more stop is enough to see whether it is kept.
            if final not in points[:-2]:
                yield Chain(tuple(map(Stop, points)))


def _points(printed: Printed) -> tuple[list[Point], list[Point], Point | None]:
    """The points of the first stop and of the later ones, and the one at which a value is chosen."""
    if not printed.votes:
        return [Point.NEXT_ROUND, Point.LEARNED, Point.REPLY], [Point.LEARNED], None
    of_votes = [Point.VOTE, Point.QUORUM]
    later = [*of_votes, Point.PROMISES] if printed.promises else of_votes
    # A stable leader has no phase 1 until a stop has deposed it.
    return later if printed.promises_in_instance else of_votes, later, Point.QUORUM
