"""Notices a thread that will not give control back, which would otherwise hang the whole simulation.

The tracer's own clock is virtual, so real time is counted in timer ticks. A tick also unblocks the tracer if a SIGCHLD
arrived just before the tracer began to wait for it.
"""

import os
import signal
from collections import defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from harness.backends.virtual.limits import check_limits
from harness.backends.virtual.messages import Unsupported
from harness.backends.virtual.tracee import Thread
from harness.backends.virtual.x86_64 import NAMES

TICK_S = 0.02
MAX_COMPUTE_S = 5.0
"""Processor time that a thread may use between two system calls."""
MAX_SPINS = 60
SPINS_WITHIN_NS = 10**9
"""Recognizing a spin takes tens of milliseconds, so a thread that spins more often makes a run too slow."""
GROWTH_PAGES = 65_536
"""A thread's ``MAX_COMPUTE_S`` budget is reset whenever its process has grown by this many pages."""
STUCK_S = 3.0
"""How long a thread may sleep in the kernel. No call that the tracer lets through should sleep."""

# Indexes into the fields of /proc/PID/stat that follow the program's name
_STATE = 0
_USER_TICKS = 11
_SYSTEM_TICKS = 12
_RESIDENT_PAGES = 21


class Watchdog:
    def __init__(self) -> None:
        self.running: Thread | None = None
        self.child_changed = False
        self._ticks = 0
        self._checked_at = 0
        """The tick of the last check."""
        self._suspect: tuple[Thread, int] | None = None
        """The thread that is being timed, and its count of system calls. The next five fields describe it."""
        self._asleep_ticks = 0
        self._resident_pages = 0
        self._used_before_s = 0.0
        self._examine_at_s = 0.0
        self._grew_at_s = 0.0
        self._spins: defaultdict[Thread, deque[int]] = defaultdict(lambda: deque(maxlen=MAX_SPINS))

    def start(self, heartbeats: int, now_ns: Callable[[], int]) -> None:
        """``heartbeats``: a pipe that gets a byte each second in which a thread runs or virtual time passes."""
        self._heartbeats = heartbeats
        self._now_ns = now_ns
        self._beat_ns = 0
        os.set_blocking(heartbeats, False)
        signal.signal(signal.SIGCHLD, self._on_child)
        signal.signal(signal.SIGALRM, self._on_tick)
        signal.setitimer(signal.ITIMER_REAL, TICK_S, TICK_S)

    def _on_child(self, *_: object) -> None:
        self.child_changed = True

    def _on_tick(self, *_: object) -> None:
        self._ticks += 1
        is_full_second = self._ticks % round(1 / TICK_S) == 0
        if is_full_second and (self.running is not None or self._now_ns() != self._beat_ns):
            self._beat_ns = self._now_ns()
            with suppress(OSError):
                os.write(self._heartbeats, b"!")

    def check(self, thread: Thread) -> float:
        """Call this whenever a wait for the thread is interrupted.

        At doubling intervals it returns the seconds for which the thread has been computing, and otherwise 0. Raises
        Unsupported if the thread is stuck.
        """
        if self._checked_at == self._ticks:
            return 0
        self._checked_at = self._ticks
        check_limits(thread.machine)
        _, _, after_name = thread.proc_file("stat").rpartition(b")")
        fields = after_name.split()
        state = fields[_STATE]
        resident_pages = int(fields[_RESIDENT_PAGES])
        used_s = (int(fields[_USER_TICKS]) + int(fields[_SYSTEM_TICKS])) / os.sysconf("SC_CLK_TCK")
        if self._suspect != (thread, thread.calls):
            self._suspect = (thread, thread.calls)
            self._asleep_ticks = 0
            self._used_before_s = used_s
            self._examine_at_s = TICK_S / 2
            self._resident_pages = resident_pages
            self._grew_at_s = used_s
        self._asleep_ticks = self._asleep_ticks + 1 if state == b"S" else 0
        if resident_pages > self._resident_pages + GROWTH_PAGES:  # it is filling memory, which has its own limit
            self._resident_pages = resident_pages
            self._grew_at_s = used_s
        self._abort_if_stuck(thread, used_s)
        computing_s = used_s - self._used_before_s
        if state != b"R" or computing_s < self._examine_at_s:
            return 0
        self._examine_at_s *= 2
        return computing_s

    def _abort_if_stuck(self, thread: Thread, used_s: float) -> None:
        if used_s - self._grew_at_s > MAX_COMPUTE_S:
            what = f"computed for {MAX_COMPUTE_S:g} s without a system call, and only one thread runs at a time"
            if thread.machine.virtual.processors > 1:
                what += ". If it busy-waits for another thread, try processors = (1,) in your system"
            self.abort_run(thread, what)
        if self._asleep_ticks * TICK_S > STUCK_S:
            number = thread.proc_file("syscall").split()[0]
            name = NAMES.get(int(number), number.decode()) if number.isdigit() else "a page fault"
            self.abort_run(thread, f"waits in {name} for something that is not simulated")

    def count_spin(self, thread: Thread, now_ns: int) -> None:
        """Raises Unsupported if the thread spins too often."""
        times_ns = self._spins[thread]
        times_ns.append(now_ns)
        if len(times_ns) == MAX_SPINS and now_ns - times_ns[0] < SPINS_WITHIN_NS:
            self.abort_run(
                thread,
                "spins in a loop without a system call, such as `while True: pass`, and had to be stopped "
                f"{MAX_SPINS} times in {(now_ns - times_ns[0]) / 1e9:.2f} s of virtual time. Make that loop sleep or "
                "wait",
            )

    def abort_run(self, thread: Thread, what: str) -> NoReturn:
        try:
            program = f" ({thread.proc_file('comm').decode(errors='replace').strip()})"
        except OSError:
            program = ""
        raise Unsupported(f"thread {thread.tid}{program} of {thread.machine.name} {what}")
