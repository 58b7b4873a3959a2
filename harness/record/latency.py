"""Which operations the latency percentiles cover. Leaving out those that timed out would hide the worst waits.

An operation's latency runs from when it was due until it ended. One that never started counts with its timeout.
"""

from collections.abc import Sequence

from harness.record.rows import FaultEvent
from harness.record.unstarted import count_unstarted, unstarted_times_ns

MAX_UNSTARTED = 1_000_000
"""A rate far beyond the machine can leave billions unstarted. An even sample of this size then stands for them."""


def is_in_percentiles(outcome: str, latency_ns: int, timeout_ns: int) -> bool:
    """An early refusal is left out, or a system that refuses everything would look fast."""
    return outcome != "fail" or latency_ns >= timeout_ns


def unstarted_due_ns(rows: Sequence[FaultEvent], healed_ns: int | None) -> list[int]:
    """The due times of the operations that the served share counts as unstarted. All times are on the record's clock."""
    every = 1 + count_unstarted(rows, None) // MAX_UNSTARTED
    return sorted(unstarted_times_ns(rows, every))[: count_unstarted(rows, healed_ns) // every]
