"""StateSums: a quick checksum of the state, which shows a command's effect before its answer leaves.

It reads the whole state, so it has a budget. ``unverified.py`` deals with the commands for which that had no room.
"""

import time
import zlib
from typing import Any

from paxos_impl.library.values import MAPPINGS, LosslessEncoder, pack
from paxos_impl.state_machine import StateMachine

REST_FACTOR = 100
"""A checksum uses up the budget of this many times its duration."""
BURST_NS = 100_000_000 * REST_FACTOR
"""Unused budget is saved, for up to 100 ms of checksums."""
SIZE_BYTES_MAX = 1 << 20
"""Reading a larger state could delay a heartbeat."""


class StateSums:
    def __init__(self) -> None:
        self.size_bytes = 0
        """The size of the state, when it was last encoded or restored."""
        self._rested_ns = -BURST_NS

    def sum_if_rested(self, machine: StateMachine, now_ns: int) -> int | None:
        if now_ns < self._rested_ns or self.size_bytes > SIZE_BYTES_MAX:
            return None
        began_ns = time.thread_time_ns()
        total = self.sum(machine)
        took_ns = time.thread_time_ns() - began_ns
        self._rested_ns = max(self._rested_ns, now_ns - BURST_NS) + took_ns * REST_FACTOR
        return total

    def sum(self, machine: StateMachine) -> int | None:
        try:
            content = _pack_sorted(machine.snapshot())
        except Exception:
            return None  # the next examination reports it
        self.size_bytes = len(content)
        return zlib.crc32(content)


class _SortedMappings(LosslessEncoder):
    """A dictionary that was filled from a set has another order in another process, and is still the same state."""

    def prepare(self, value: Any) -> Any:
        if not isinstance(value, MAPPINGS):
            return super().prepare(value)
        keys = sorted(value) if set(map(type, value)) in ({str}, {int}) else sorted(value, key=pack)
        return super().prepare(keys), super().prepare(list(map(value.__getitem__, keys)))


_pack_sorted = _SortedMappings().pack
