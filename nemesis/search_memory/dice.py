"""Random choices, and random times that are scaled to the system's failover time."""

import math
from collections.abc import Sequence

from nemesis.draws import Draw, choice
from nemesis.search_memory import tuning
from nemesis.search_memory.tuning import BRIEF, EVENLY, FLASH, Span

MICROSECOND = 1000


class Dice:
    def __init__(self, draw: Draw, failover_ns: int | None) -> None:
        self.draw = draw
        self.failover_ns = max(tuning.SHORTEST_FAILOVER_NS, failover_ns or tuning.ASSUMED_FAILOVER_NS)
        self.short_ns = int(math.sqrt(self.failover_ns * tuning.SHORTEST_FAILOVER_NS))
        """The unit of waits that need not outlast a timeout. It grows slowly, because waiting is costly."""
        self.moment_ns = self.short_ns // 4
        """Long enough for several requests."""
        self.patience_ns = tuning.PATIENCE * self.failover_ns

    def chance(self, probability: float) -> bool:
        return self.draw() < probability

    def pick[T](self, items: Sequence[T]) -> T:
        return choice(self.draw, items)

    def uniform(self, lowest: float, highest: float) -> float:
        return lowest + (highest - lowest) * self.draw()

    def log_uniform(self, lowest: float, highest: float) -> float:
        return float(lowest * (highest / lowest) ** self.draw())

    def time_between(self, lowest_ns: float, highest_ns: float) -> int:
        return int(self.log_uniform(lowest_ns, highest_ns)) // MICROSECOND * MICROSECOND

    def time(self, span: Span) -> int:
        if not span.of_failover:
            return self.time_between(span.lowest * self.short_ns, span.highest * self.short_ns)
        limit_ns = max(tuning.LONGEST_SPAN_NS, 2 * self.failover_ns)
        highest_ns = min(span.highest * self.failover_ns, limit_ns)
        return self.time_between(min(span.lowest * self.failover_ns, highest_ns), highest_ns)

    def within(self, length_ns: int) -> int:
        return int(self.draw() * length_ns)

    def instant(self) -> int:
        """A delay between an event and the fault that it triggers: zero, or about a few message latencies."""
        if self.chance(EVENLY):
            return 0
        return self.time_between(tuning.SHORTEST_DELAY_NS, FLASH.highest * self.short_ns)

    def downtime(self) -> int:
        return 0 if self.chance(EVENLY) else self.time(BRIEF)


def clamp(value: float, lowest: float, highest: float) -> float:
    return max(lowest, min(value, highest))
