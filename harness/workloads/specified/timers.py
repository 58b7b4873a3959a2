"""How a specification says that something expires."""

import math
from dataclasses import dataclass

NS_PER_S = 10**9
DEFAULT_EARLY_SHARE = 0.1
"""Generated faults make a clock drift by half as much."""


@dataclass(eq=False)
class Timer:
    """The span in which the service may let something expire, on the clients' clock."""

    earliest_ns: float
    latest_ns: float
    seen_expired: bool = False


def duration_bounds_ns(seconds: float, early_s: float | None, late_s: float) -> tuple[float, float]:
    """The shortest and the longest time that a timer may run. Raises ValueError."""
    for name, value in {"seconds": seconds, "early_s": early_s or 0, "late_s": late_s}.items():
        if not isinstance(value, int | float) or math.isnan(value) or value < 0:
            raise ValueError(f"start_timer(): {name} must be a number of seconds from 0 upwards, not {value!r}")
    shortest_s = seconds * (1 - DEFAULT_EARLY_SHARE) if early_s is None else seconds - early_s
    return shortest_s * NS_PER_S, (seconds + late_s) * NS_PER_S
