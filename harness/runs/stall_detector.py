"""Notices when the host does not run the harness or the nodes: its processors are overloaded, or it is suspended.

A thread sleeps for a short tick, again and again. If it wakes much too late, the host has stalled. At each tick it also
asks the kernel how long the backend's processes have waited for a processor.
"""

import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Self

from harness.host import procfs
from harness.record.outage_causes import MIN_STALL_NS

TICK_NS = 20_000_000
MIN_LATENESS_NS = 50_000_000
"""A tick that is less late says little about other processes."""
MAX_STALLS = 10_000
"""Later stalls are not recorded, so their time is charged to the system under test."""


class StallDetector:
    """A context manager. ``processes`` returns pid -> node, with "" for a process that all requests pass through."""

    def __init__(self, processes: Callable[[], Mapping[int, str]] = dict) -> None:
        self.stalls: list[tuple[int, int, str]] = []
        """(begin, end, node) on CLOCK_MONOTONIC. Without a node, the whole cluster was held up."""
        self._processes = processes
        self._waited_ns: dict[int, int] = {}
        """The total wait of each process as of the last tick, by pid."""
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="stall detector", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()

    def _watch(self) -> None:
        woke_ns = time.monotonic_ns()
        used_ns = time.process_time_ns()
        while not self._done.wait(TICK_NS / 1e9) and len(self.stalls) < MAX_STALLS:
            due_ns = woke_ns + TICK_NS
            used_before_ns = used_ns
            woke_ns = time.monotonic_ns()
            used_ns = time.process_time_ns()
            # While another thread of the harness computes, this one waits for the interpreter, and not for the host.
            if woke_ns - due_ns - (used_ns - used_before_ns) >= MIN_LATENESS_NS:
                self.stalls.append((due_ns, woke_ns, ""))
            self._sample_processes(woke_ns)

    def _sample_processes(self, now_ns: int) -> None:
        """The kernel adds a wait to the total when it ends, so a jump in the total is a wait that has just ended."""
        before_ns = self._waited_ns
        self._waited_ns = {}
        for pid, node in self._processes().items():
            with suppress(OSError):  # it has ended, or the kernel keeps no such statistics
                _, total_ns = procfs.scheduled_ns(pid)
                self._waited_ns[pid] = total_ns
                wait_ns = total_ns - before_ns.get(pid, total_ns)
                if wait_ns >= MIN_STALL_NS:
                    self.stalls.append((now_ns - wait_ns, now_ns, node))


class StarvationLog:
    """Records when the host held the nodes up, if the backend measures that with its optional method ``starved_ns``."""

    def __init__(self, backend: object) -> None:
        self.increases: list[tuple[int, int]] = []
        """(time on CLOCK_MONOTONIC, how long the nodes were held up since the sample before)."""
        self._total_ns: Callable[[], int] | None = getattr(backend, "starved_ns", None)
        self._before_ns: int | None = None

    def sample(self) -> None:
        if self._total_ns is None:
            return
        total_ns = self._total_ns()
        if self._before_ns is not None and total_ns - self._before_ns >= MIN_LATENESS_NS:
            self.increases.append((time.monotonic_ns(), total_ns - self._before_ns))
        self._before_ns = total_ns
