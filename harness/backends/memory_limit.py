"""Measures a node's memory, and keeps it within its system's ``memory_mb`` in real time."""

import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress

from harness.host import procfs
lazy from harness.backends.contract import LimitReached

MEMORY_FILES = ("status", "smaps_rollup")
"""In /proc/PID. The first is cheap, but overestimates, because it counts a shared page once for each process."""
MEASURE_EVERY_S = 0.25
_KILOBYTES = re.compile(rb"^[RP]ss_?(Anon|Shmem):\s*(\d+)", re.MULTILINE)
"""Matches ``RssAnon: 512 kB`` in /proc/PID/status, and ``Pss_Shmem: 512 kB`` in smaps_rollup."""


def resident_bytes(reports: Iterable[bytes], files_in_memory: int = 0) -> int:
    """The private and shared memory in one of ``MEMORY_FILES`` of each process. Mapped files in memory are deducted."""
    used = {b"Anon": 0, b"Shmem": 0}
    for report in reports:
        for kind, kilobytes in _KILOBYTES.findall(report):
            used[kind] += int(kilobytes) << 10
    return used[b"Anon"] + max(0, used[b"Shmem"] - files_in_memory)


class MemoryLimit:
    """No allocation is refused, so the run ends when a node has grown too large."""

    def __init__(self, nodes: Sequence[str], processes: Callable[[str], list[int]], limit_mb: int) -> None:
        self._nodes = nodes
        self._processes = processes
        self._limit_mb = limit_mb
        self._due_s = 0.0

    def check(self) -> None:
        """Raises LimitReached, at most once."""
        if time.monotonic() < self._due_s:
            return
        for node in self._nodes:
            pids = self._processes(node)
            if all(resident_bytes(_reports(pids, file)) > self._limit_mb << 20 for file in MEMORY_FILES):
                self._nodes = ()
                raise LimitReached(
                    f"{node} has used up its {self._limit_mb:,} MB of memory. "
                    "If the system needs more, raise `memory_mb` in its class, or `virtual.memory_mb` in a stored plan."
                )
        self._due_s = time.monotonic() + MEASURE_EVERY_S


def _reports(pids: Iterable[int], file: str) -> Iterator[bytes]:
    for pid in pids:
        # The main thread comes first, and shows no memory if it has exited before the others.
        for tid in procfs.threads(pid)[-1:]:
            with suppress(OSError):  # it has ended
                yield procfs.read(pid, file, tid)
