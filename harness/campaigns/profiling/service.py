"""Work out the service that clients got during a fault, from the operations that were due."""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.record.profile import Service
from harness.record.quantiles import quantile

PROMPT_PER_LATE = 19
"""Service is normal while there are this many prompt operations for each other one: 95 %."""
LEAST_NORMAL_SHARE = 0.2
"""A few prompt operations at the very end show nothing, so normal service must last for this share of the hold time."""


class Due(NamedTuple):
    """An operation, with times since the start of the fault."""

    due_ns: int
    served_ns: int | None
    """When it succeeded; None if it failed, never started, or succeeded only after the heal."""
    is_weak: bool = False
    """Whether it is a read that needs no quorum, and so ends no gap."""

    def is_prompt(self, prompt_ns: int) -> bool:
        return self.served_ns is not None and self.served_ns - self.due_ns <= prompt_ns


def service_of(operations: Sequence[Due], hold_ns: int, prompt_ns: int) -> Service | None:
    """None if no operation was due in the second half of the hold time."""
    held = sorted((one for one in operations if 0 <= one.due_ns < hold_ns), key=lambda one: one.due_ns)
    settled = [one for one in held if one.due_ns >= hold_ns // 2]
    if not settled:
        return None
    latencies_ns = [one.served_ns - one.due_ns for one in settled if one.served_ns is not None]
    return Service(
        due=len(settled),
        served=len(latencies_ns),
        prompt=sum(one.is_prompt(prompt_ns) for one in settled),
        median_ns=quantile(latencies_ns, 0.5) if latencies_ns else None,
        p99_ns=quantile(latencies_ns, 0.99) if latencies_ns else None,
        longest_gap_ns=_longest_gap_ns(operations, hold_ns),
        normal_after_ns=_normal_after_ns(held, hold_ns, prompt_ns),
    )


def _longest_gap_ns(operations: Sequence[Due], hold_ns: int) -> int:
    has_strong = any(not one.is_weak and one.due_ns < hold_ns for one in operations)
    counted = [one for one in operations if not one.is_weak] if has_strong else operations
    successes_ns = sorted(one.served_ns for one in counted if one.served_ns is not None)
    edges_ns = [0, *(time_ns for time_ns in successes_ns if 0 < time_ns < hold_ns), hold_ns]
    return max(later - earlier for earlier, later in pairwise(edges_ns))


def _normal_after_ns(held: Sequence[Due], hold_ns: int, prompt_ns: int) -> int | None:
    """The earliest time such that, counting from there, the share of prompt operations never falls below 95 %."""
    first = 0
    credit = 0
    for index, operation in enumerate(held):
        credit += 1 if operation.is_prompt(prompt_ns) else -PROMPT_PER_LATE
        if credit < 0:
            first = index + 1
            credit = 0
    if first == 0:
        return 0
    if first == len(held) or held[first].due_ns > hold_ns * (1 - LEAST_NORMAL_SHARE):
        return None
    return held[first].due_ns
