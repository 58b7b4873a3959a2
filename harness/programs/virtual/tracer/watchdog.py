"""Notices a thread that will not give control back, which would otherwise hang the whole simulation.

Once the load has begun, the program has shown that it can run here, so an endless loop in a node is its own bug
(``Looping``). Before that, and in the clients, the loop ends the run (``Unsupported``).

A loop is certain only by evidence that is the same on every host: equal registers, or a count of calls. A long
computation might have ended on a faster host, so it ends the run without a verdict.

The tracer's own clock is virtual, so real time is counted in timer ticks. A tick also unblocks the tracer if a SIGCHLD
arrived just before the tracer began to wait for it.
"""

import os
import signal
from collections import defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from harness.host import procfs
from harness.programs.virtual.kernel import outside_signals
from harness.programs.virtual.kernel.limits import check_limits
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import NAMES, NUMBERS
from harness.programs.virtual.messages import Unsupported
from harness.programs.virtual.runtimes.java_agent import is_java_launcher
from harness.programs.virtual.runtimes.record import Runtimes
from harness.text.times import planned_span, span

TICK_S = 0.02
TICKS_PER_HEARTBEAT = 5
"""A tracer that waits for a busy processor misses most ticks, and the harness must not take it for hung."""
MAX_COMPUTE_S = 5.0
"""Processor time that a thread may use between two system calls, or half of ``virtual.processor_s`` if that is more."""
MAX_COMPUTE_AFTER_LOOP_S = 1.0
"""The limit once the run has failed with an endless loop. Other nodes often have the same bug."""
MAX_CALLS = 250_000
CALLS_WITHIN_NS = 10**8
"""Some calls, such as reading a file, take no virtual time. A loop around them would never reach a timeout."""
MAX_SPINS = 60
SPINS_WITHIN_NS = 10**9
"""Recognizing a spin takes tens of milliseconds, so a thread that spins more often makes a run too slow."""
GROWTH_PAGES = 65_536
"""A thread's ``MAX_COMPUTE_S`` budget is reset whenever its process has grown by this many pages."""
STUCK_S = 3.0
"""How long a thread may sleep in the kernel. No call that the tracer lets through should sleep."""
_SCHEDULING_CALLS = {NUMBERS[name] for name in ("futex", "sched_yield", "rt_sigreturn", "rt_sigprocmask", "nanosleep")}
"""The calls with which a runtime takes the processor from a loop, and gives it back."""


class Looping(Exception):
    """A node's thread is in an endless loop. ``what`` completes the sentence "the thread …"."""

    def __init__(self, thread: Thread, what: str, *, is_certain: bool) -> None:
        super().__init__(what)
        self.is_certain = is_certain
        self.thread = thread
        self.what = what


class _Stretch:
    """One thread's run from a system call to the next, measured from the first tick that finds it running."""

    def __init__(self, thread: Thread, usage: procfs.Stat) -> None:
        self._thread = thread
        self._calls = thread.calls
        self.at_start = usage
        self.at_last_growth = usage
        self.asleep_ticks = 0
        self.examine_after_s = TICK_S / 2

    def is_current(self, thread: Thread) -> bool:
        return thread is self._thread and thread.calls == self._calls

    def record_tick(self, usage: procfs.Stat) -> None:
        self.asleep_ticks = self.asleep_ticks + 1 if usage.thread_state == procfs.SLEEPING else 0
        if usage.resident_pages > self.at_last_growth.resident_pages + GROWTH_PAGES:
            self.at_last_growth = usage  # it is filling memory, which has its own limit


class Watchdog:
    def __init__(self, runtimes: Runtimes) -> None:
        self._runtimes = runtimes
        self.running: Thread | None = None
        """The thread that has control. ``thread_runner.py`` sets it."""
        self.child_changed = False
        """Whether a SIGCHLD has arrived since ``thread_runner.py`` last cleared this."""
        self.load_has_begun = False
        self.was_stopped = False
        """Whether the tracer itself has been stopped and continued."""
        self.each_second: Callable[[], None] = lambda: None
        self.on_busy_calls: Callable[[Thread], None] = lambda thread: None
        """These two may raise an exception, which ends the run."""
        self._checked_second = 0
        self._has_found_loop = False
        self._busy_since: dict[Thread, tuple[int, int]] = {}
        """For a thread that makes many calls without blocking: a recent virtual time, and its count of calls then."""
        self._ticks = 0
        self._checked_at = 0
        """The tick of the last check."""
        self._stretch: _Stretch | None = None
        self._spins: defaultdict[Thread, deque[int]] = defaultdict(lambda: deque(maxlen=MAX_SPINS))

    def start(self, heartbeats: int, now_ns: Callable[[], int]) -> None:
        """``heartbeats``: a pipe that gets bytes for as long as a thread runs or virtual time passes."""
        self._heartbeats = heartbeats
        self._now_ns = now_ns
        self._beat_ns = 0
        os.set_blocking(heartbeats, False)
        signal.signal(signal.SIGCHLD, self._on_child)
        signal.signal(signal.SIGCONT, self._on_continue)
        signal.signal(signal.SIGALRM, self._on_tick)
        signal.setitimer(signal.ITIMER_REAL, TICK_S, TICK_S)

    def _on_child(self, *_: object) -> None:
        self.child_changed = True

    def _on_continue(self, *_: object) -> None:
        self.was_stopped = True

    def _on_tick(self, *_: object) -> None:
        self._ticks += 1
        is_due = self._ticks % TICKS_PER_HEARTBEAT == 0
        if is_due and (self.running is not None or self._now_ns() != self._beat_ns):
            self._beat_ns = self._now_ns()
            with suppress(OSError):
                os.write(self._heartbeats, b"!")

    def check(self, thread: Thread) -> float:
        """Call this whenever a wait for the thread is interrupted. Raises an exception if the thread is stuck.

        If it is time to examine the thread for a spin (``spinning.py``), returns the seconds for which it has been
        computing, and otherwise 0. Examining is slow, so the intervals double.
        """
        if self._checked_at == self._ticks:
            return 0
        self._checked_at = self._ticks
        check_limits(thread.machine)
        self.check_each_second()

        usage = thread.stat()
        if usage.thread_state == procfs.GONE:
            raise outside_signals.killed(thread.process)
        if self._stretch is None or not self._stretch.is_current(thread):
            self._stretch = _Stretch(thread, usage)
        stretch = self._stretch
        stretch.record_tick(usage)
        self._abort_if_stuck(thread, stretch, usage)

        computing_s = usage.processor_s - stretch.at_start.processor_s
        if usage.thread_state != procfs.RUNNING or computing_s < stretch.examine_after_s:
            return 0
        stretch.examine_after_s *= 2
        return computing_s

    def check_each_second(self) -> None:
        """Call ``each_second`` if it is due. The tick itself cannot, since it may interrupt any code."""
        second = int(self._ticks * TICK_S)
        if second != self._checked_second:
            self._checked_second = second
            self.each_second()

    def _abort_if_stuck(self, thread: Thread, stretch: _Stretch, usage: procfs.Stat) -> None:
        limit_s = max(MAX_COMPUTE_S, thread.machine.virtual.processor_s / 2)
        if self._has_found_loop:
            limit_s = MAX_COMPUTE_AFTER_LOOP_S
        if usage.processor_s - stretch.at_last_growth.processor_s > limit_s:
            what = f"computed for {limit_s:g} s without a system call"
            if thread.machine.virtual.busy_waits and is_java_launcher(thread.process):
                what += ". If it busy-waits for another thread, start java with -Xbatch"
            elif thread.machine.virtual.processors > 1 and len(thread.process.threads) > 1:
                what += (
                    ". Only one thread runs at a time, so if it busy-waits for another, try processors = (1,) in your "
                    "system"
                )
            self.report_loop(thread, what, is_certain=self._has_found_loop)  # the run has its verdict then
        if stretch.asleep_ticks * TICK_S > STUCK_S:
            number = thread.proc_file("syscall").split()[0]
            name = NAMES.get(int(number), number.decode()) if number.isdigit() else "a page fault"
            self.abort_run(thread, f"waits in {name} for something that is not simulated")

    def count_spin(self, thread: Thread, now_ns: int) -> None:
        """Raises Looping or Unsupported if the thread spins too often."""
        times_ns = self._spins[thread]
        times_ns.append(now_ns)
        if len(times_ns) < MAX_SPINS or now_ns - times_ns[0] >= SPINS_WITHIN_NS:
            return
        what = (
            "spins in a loop without a system call, such as `while True: pass`, and had to be stopped "
            f"{MAX_SPINS} times in {span(now_ns - times_ns[0])} of virtual time"
        )
        calls = thread.machine.supervisor.log.calls_since(thread, times_ns[MAX_SPINS // 2])
        if calls <= _SCHEDULING_CALLS:  # otherwise it does its work between the spins, as with a spin lock
            self.report_loop(thread, what)
        self.abort_run(thread, f"{what}. Make that loop sleep or wait, or set busy_waits = True in your system")

    def count_busy_calls(self, thread: Thread, now_ns: int) -> None:
        """Call this when a thread has made many calls without blocking. Raises Looping if time hardly passes."""
        self.on_busy_calls(thread)
        self.check_each_second()
        since_ns, calls = self._busy_since.setdefault(thread, (now_ns, thread.calls))
        if now_ns - since_ns > CALLS_WITHIN_NS:
            self._busy_since[thread] = (now_ns, thread.calls)
        elif thread.calls - calls >= MAX_CALLS and self.load_has_begun:
            what = f"made {MAX_CALLS:,} system calls within {planned_span(CALLS_WITHIN_NS)} of virtual time"
            self.report_loop(thread, f"{what}, the last of them {NAMES.get(thread.syscall, thread.syscall)}")

    def report_loop(self, thread: Thread, what: str, *, is_certain: bool = True) -> NoReturn:
        """Raises Looping if the system is to blame. In a runtime that lacks a patch, a correct program may loop too."""
        is_system = thread.machine.is_node and not thread.process.from_hook
        if not self.load_has_begun or not is_system or self._runtimes.notes_about(thread.tid):
            self.abort_run(thread, what)
        self._has_found_loop = True
        raise Looping(thread, what, is_certain=is_certain)

    def abort_run(self, thread: Thread, what: str) -> NoReturn:
        try:
            program = f" ({thread.proc_file('comm').decode(errors='replace').strip()})"
        except OSError:
            program = ""
        notes = self._runtimes.notes_about(thread.tid)
        hint = "".join(f". Note that {note}" for note in notes)
        raise Unsupported(f"thread {thread.tid}{program} of {thread.machine.name} {what}{hint}")
