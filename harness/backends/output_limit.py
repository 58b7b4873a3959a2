"""The limits on how fast a node may print. They end the run of a node that prints without end."""

import math
from typing import NamedTuple


class Allowance(NamedTuple):
    """What a node may print in a second."""

    writes: float
    lines: int
    megabytes: int
    burst_s: int
    """A burst may use the allowance of this many seconds at once."""


IN_VIRTUAL_TIME = Allowance(writes=100_000, lines=1_000_000, megabytes=256, burst_s=1)
IN_REAL_TIME = Allowance(writes=math.inf, lines=20_000, megabytes=20, burst_s=20)
"""A pipe does not show its writes. The rates must be below what an endless loop reaches on a busy machine."""


class OutputLimit:
    """A leaky bucket, which a node's output fills and time drains."""

    def __init__(self, allowance: Allowance) -> None:
        self._write_s = 1 / allowance.writes
        self._lines = allowance.lines
        self._bytes = allowance.megabytes << 20
        self._burst_s = allowance.burst_s
        self._empty_at_s = 0.0

    def is_exceeded_by(self, data: bytes, now_s: float) -> bool:
        cost_s = max(self._write_s, data.count(b"\n") / self._lines, len(data) / self._bytes)
        self._empty_at_s = max(self._empty_at_s, now_s) + cost_s
        return self._empty_at_s > now_s + self._burst_s


def prints_too_much(node: str, log_name: str) -> str:
    """The message for a run in real time."""
    return (
        f"{node} prints too much: the limit is {IN_REAL_TIME.lines:,} lines or {IN_REAL_TIME.megabytes} MB a second. "
        f"See the end of logs/{log_name}, and make that loop wait or print less. "
        "If the system needs more, set `processor_s` in its class, or `virtual.processor_s` in a stored plan."
    )
