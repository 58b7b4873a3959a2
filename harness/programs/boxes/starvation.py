"""Measures how long other programs on this machine keep the nodes off the processor, or the host's disk holds them up.

The waits for a processor come from the kernel's ``schedstat`` files. Those for the disk are estimated from samples.
"""

import os
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

from harness.host import procfs

SAMPLE_NS = 500_000_000
ThreadTimes = Mapping[str, tuple[int, int]]
"""Thread id -> its total nanoseconds on a processor, and runnable but waiting for one."""


class StarvationMeter:
    def __init__(self, sample: Callable[[], list[ThreadTimes]], is_waiting_for_disk: Callable[[], bool]) -> None:
        self._sample = sample
        self._is_waiting_for_disk = is_waiting_for_disk
        self._sampled_ns = 0
        self._total_ns = 0
        self._before: ThreadTimes = {}

    def total_ns(self) -> int:
        """Take a sample if one is due, and return the starved time. Only differences between results have a meaning."""
        now_ns = time.monotonic_ns()
        elapsed_ns = now_ns - self._sampled_ns
        if elapsed_ns >= SAMPLE_NS:
            nodes = self._sample()
            if self._is_waiting_for_disk():
                self._total_ns += min(elapsed_ns, 2 * SAMPLE_NS)  # a sample says nothing about a longer time
            else:
                self._total_ns += starved_ns(self._before, nodes, elapsed_ns, len(os.sched_getaffinity(0)))
            self._before = {thread: times for node in nodes for thread, times in node.items()}
            self._sampled_ns = now_ns
        return self._total_ns


def starved_ns(before: ThreadTimes, nodes: list[ThreadTimes], elapsed_ns: int, processors: int) -> int:
    """Return how long the most delayed node waited for a processor between two samples.

    The share of the processors that the nodes used themselves is deducted, so that a system which spins is not excused
    by its own load.
    """
    ran_ns = 0
    waited_ns = [0] * len(nodes)
    for index, node in enumerate(nodes):
        for thread, (ran, waited) in node.items():
            ran_before, waited_before = before.get(thread, (0, 0))
            ran_ns += ran - ran_before
            waited_ns[index] += waited - waited_before
    longest_wait_ns = min(max(waited_ns), elapsed_ns)  # the waits of a node's threads may overlap
    own_share = ran_ns / (processors * elapsed_ns)
    return max(0, int(longest_wait_ns * (1 - own_share)))


def waits_for_disk(pids: Iterable[int]) -> bool:
    """Whether a thread of these processes is in an uninterruptible sleep."""
    for pid in pids:
        for tid in procfs.threads(pid):
            with suppress(OSError):  # it has ended
                if procfs.stat(pid, tid).thread_state == procfs.DISK_SLEEP:
                    return True
    return False


def thread_times(pids: Iterable[int]) -> ThreadTimes:
    """Read the threads of these processes. The result is empty if the kernel keeps no scheduler statistics."""
    times = {}
    for pid in pids:
        for tid in procfs.threads(pid):
            with suppress(OSError):  # it has ended
                times[str(tid)] = procfs.scheduled_ns(pid, tid)
    return times
