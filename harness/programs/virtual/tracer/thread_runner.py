"""Runs a thread from one system call to the next. This is the tracer's innermost loop.

A running thread returns control in one of two ways (``tracee.py``). A seccomp notification means a system call, which
goes to its handler in ``calls/``. A ptrace stop means a breakpoint, a signal or a fork.

In between, the thread uses a page that it shares with the tracer (``injected_code.py``). It reads and advances the
clock there until its *time slice* ends, and it may queue *deferred* calls there (``shortcuts.py``).

A *logged* call takes virtual time and enters the call log. An *unlogged* one, such as reading a file, does neither.
"""

import errno
import fcntl
import os
from collections.abc import Callable
from types import GeneratorType
from typing import Any

from harness.errors import Disturbed
from harness.programs.virtual.calls import HANDLERS, observed_reads, refuse, user_calls
from harness.programs.virtual.kernel import outside_signals, x86_64
from harness.programs.virtual.kernel.call_log import NO_RESULT, SPIN, CallLog
from harness.programs.virtual.kernel.clock import ClockPages
from harness.programs.virtual.kernel.descriptors import UNLOGGED, UNLOGGED_SUCCESS
from harness.programs.virtual.kernel.injected_code import (
    DEFERRABLE_CALLS,
    DEFERRED_BYTES,
    MONOTONIC_OFFSET,
    NOW,
    READ_NS,
    SLICE_END,
    WALL_OFFSET,
)
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import CALL_NS, Scheduler
from harness.programs.virtual.kernel.seccomp import (
    CONTINUE,
    EMPTY,
    NOTIFICATION,
    RECEIVE,
    RESPONSE,
    SEND,
    interruptible_ioctl,
)
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, CONT, Thread, Waiting, ptrace
from harness.programs.virtual.runtimes.shortcuts import complete_deferred
from harness.programs.virtual.tracer import spinning
from harness.programs.virtual.tracer.breakpoints import HANDLED, TRAPPED, Breakpoints
from harness.programs.virtual.tracer.late_senders import LateSenders
from harness.programs.virtual.tracer.late_threads import LateThreads
from harness.programs.virtual.tracer.pollers import Pollers
from harness.programs.virtual.tracer.request_fate import FATE_CALL, answer_fate
from harness.programs.virtual.tracer.spin_traps import SpinTraps
from harness.programs.virtual.tracer.watchdog import Watchdog

SLICE_NS = 100_000
"""A thread that only reads the clock for this long is made to yield."""
LONG_SPIN = 16
SLICE_LENGTHS = 61
"""After ``LONG_SPIN`` yields in a row, a thread's slices cycle through ``SLICE_LENGTHS`` different lengths."""
CALLS_BEFORE_YIELD = 500
UNLOGGED_BEFORE_YIELD = 50_000
"""A thread that makes this many logged or unlogged calls without blocking counts as busy-waiting, and is delayed."""
NO_STOP = 0
"""In place of a wait status: the thread has no ptrace stop to handle. The ioctl that receives a call returns it too."""
FIRST_EXAMINED_S = 0.5
"""A thread is examined for a spin only after computing this long.

A loop that counts in memory looks like a spin but ends by itself, and stopping it would make the run depend on real
time.
"""
EXPECTED_SPIN_S = 0.04
"""The same for a system that says that it busy-waits."""
EXAMINED_PER_S = 4000
"""The longest spin loop to look for, in instructions per second that the thread has been computing."""
_MPROTECT = x86_64.NUMBERS["mprotect"]
_OUTSIDE_SCHEDULE: dict[int, Callable[..., Any]] = {
    _MPROTECT: HANDLERS[_MPROTECT],
    FATE_CALL: answer_fate,
    **user_calls.HANDLERS,
    **observed_reads.HANDLERS,
}
"""Calls that must not affect the schedule. Allocators call mprotect at moments that may differ in a replay."""


def _varied_slice_ns(thread: Thread) -> int:
    """Equal slices would always stop a loop at the same point. If it holds a lock there, the lock's waiters starve."""
    return SLICE_NS + thread.yield_streak % SLICE_LENGTHS * READ_NS


def _may_nap(thread: Thread) -> bool:
    return thread.machine.virtual.busy_waits and thread.machine.is_node


class ThreadRunner:
    def __init__(
        self,
        scheduler: Scheduler,
        log: CallLog,
        pages: ClockPages,
        watchdog: Watchdog,
        breakpoints: Breakpoints,
        on_stop: Callable[[Thread, int], Waiting],
    ) -> None:
        """``on_stop(thread, wait status)`` handles the ptrace stops that are not breakpoints."""
        self.scheduler = scheduler
        self.log = log
        self.pages = pages
        self.watchdog = watchdog
        self.breakpoints = breakpoints
        self._on_stop = on_stop
        self._late_senders = LateSenders()
        self._late_threads = LateThreads()
        self._pollers = Pollers()
        self._spin_traps = SpinTraps()
        self._published_machine: Machine | None = None
        """The machine whose clock offsets are in the shared page.

        None if they must be written again, as those of a drifting clock always must.
        """
        self._response = bytearray(RESPONSE.size)
        self._received = bytearray(NOTIFICATION.size)

    def forget_clock(self) -> None:
        """Call this when a machine's clock has jumped or changed its rate."""
        self._published_machine = None

    def run(self, thread: Thread) -> Waiting:  # noqa: C901
        """The thread's coroutine: resume it, handle its next call or stop, and repeat.

        This loop runs once for every traced system call, so it uses local variables and is not split into methods.
        ``python -m benchmarks virtual`` measures the cost of a call.
        """
        machine = thread.machine
        supervisor = machine.supervisor
        scheduler = self.scheduler
        watchdog = self.watchdog
        listener = thread.process.listener
        words = self.pages.words
        events = scheduler.events
        log = self.log.rows.append
        activity = scheduler.activity if machine.is_node else None
        clock = machine.clock
        pack_response = RESPONSE.pack_into
        unpack = NOTIFICATION.unpack
        ioctl = fcntl.ioctl
        response = self._response
        received = self._received
        process = thread.process
        faulted_links = machine.network.links.by_link
        may_nap = _may_nap(thread)
        own_link = (machine.number, machine.number)
        result: Any = None  # the answer to the thread's last call; None lets the kernel execute it
        logged = unlogged = 0  # the calls since the thread last blocked
        preempt_at = self._next_preemption(machine, logged)
        same_slice = False  # set after an interruption that must leave no trace in the run
        while True:
            # Resume the thread, and wait until it makes a call or stops.
            if not same_slice:
                words[NOW] = now = scheduler.now
                words[SLICE_END] = now + (SLICE_NS if thread.yield_streak < LONG_SPIN else _varied_slice_ns(thread))
                # A trigger on "sent" must see each write as it happens.
                words[DEFERRABLE_CALLS] = 0 if "sent" in scheduler.watched else preempt_at - logged
                if self._published_machine is not machine:
                    self._publish_clock(machine)
            same_slice = False
            watchdog.running = thread
            if thread.notification is None:
                ptrace(CONT, thread.tid, None, thread.signal)
                thread.signal = 0
            else:
                pack_response(response, 0, thread.notification, result or 0, 0, CONTINUE if result is None else 0)
                ioctl(listener, SEND, response)
            received[:] = EMPTY
            try:
                if watchdog.child_changed:  # noqa: SIM108 (too long for one line)
                    # A SIGCHLD has arrived, so the thread may have stopped already.
                    stop = self._wait(thread)
                else:
                    stop = interruptible_ioctl(listener, RECEIVE, received)
            except OSError:  # a SIGCHLD or the watchdog's tick has interrupted the wait
                stop = self._wait(thread)
            watchdog.running = None
            scheduler.now = words[NOW]
            if self._published_machine is None:  # the clock drifts, and the thread may have read it
                clock.floor_ns = words[NOW] + words[MONOTONIC_OFFSET]
            if stop:
                deferred, same_slice = yield from self._after_stop(thread, stop)
                logged += deferred
                if not thread.alive:
                    return
                continue

            # Handle the call, whose six arguments are a to f.
            thread.notification, number, a, b, c, d, e, f = unpack(received)
            if number in _OUTSIDE_SCHEDULE:
                result = self._answer_at_once(thread, number, a, b, c, d, e)
                same_slice = type(result) is not GeneratorType
                if not same_slice:  # a trigger waits for this read
                    logged += complete_deferred(thread)
                    result = yield from self._await_answer(thread, result)
                continue
            if words[DEFERRED_BYTES]:
                logged += complete_deferred(thread)
            thread.syscall = number
            thread.spins = 0
            thread.calls += 1
            if logged >= preempt_at or unlogged >= UNLOGGED_BEFORE_YIELD:
                busy_waits = logged >= CALLS_BEFORE_YIELD or unlogged >= UNLOGGED_BEFORE_YIELD
                yield from self._preempt(thread, busy_waits)
                logged %= CALLS_BEFORE_YIELD
                unlogged = 0
                preempt_at = self._next_preemption(machine, logged)
            if machine.interleaving is not None:
                yield from machine.interleaving.at_call(thread, number, a, returns=False)
            if machine.on_call is not None or (faulted_links and own_link in faulted_links):
                yield from self._late_senders.before_call(thread, a, b)
                if machine.on_call is not None:
                    machine.on_call(thread, a, c)
            if may_nap:
                began_ns = scheduler.now
                self._spin_traps.note_call(thread)
                self._pollers.before_call(thread, (a, b, c))
            if activity is not None:
                activity.call_begins(thread, a)
            wait_count = thread.wait_count
            try:
                result = process.handlers.get(number, refuse)(thread, a, b, c, d, e, f)
                if type(result) is GeneratorType:
                    result = yield from result
                    if thread.wait_count != wait_count:  # the call has blocked
                        preempt_at = max(1, preempt_at - logged)
                        logged = 0
                        unlogged = 0
            except OSError as error:
                result = self._error_result(thread, error)
            if not thread.alive:
                return

            # Record it.
            if activity is not None:
                activity.call_returns(thread, a, b, c, result)
            if machine.observer is not None:
                machine.observer.call_returns(thread, (a, b, c, d, e, f), result)
            if supervisor.print_call is not None:
                supervisor.print_call(thread, (a, b, c, d, e, f), result)
            if result is UNLOGGED or result is UNLOGGED_SUCCESS:
                result = None if result is UNLOGGED else 0
                unlogged += 1
                continue
            scheduler.now = now = scheduler.now + CALL_NS
            log((now, machine.number, thread.tid, number, NO_RESULT if result is None else result))
            machine.usage.calls += 1
            logged += 1
            if events:  # a trigger waits for this call, so let the harness act before it returns
                scheduler.suspended = thread
                yield
            if may_nap:
                yield from self._pollers.after_call(thread, (a, b), result, scheduler.now - began_ns)
                if thread.wait_count != wait_count:
                    preempt_at = max(1, preempt_at - logged)
                    logged = 0
            if faulted_links and own_link in faulted_links:
                has_waited = thread.wait_count != wait_count
                yield from self._late_senders.after_call(thread, (a, b, c, d), result, has_waited)
                yield from self._late_threads.after_call(thread, b, result, has_waited)
            if machine.interleaving is not None and result is not None and result >= 0:  # the call is complete
                yield from machine.interleaving.at_call(thread, number, a, returns=True, result=result)

    def _answer_at_once(self, thread: Thread, number: int, *arguments: int) -> Any:
        try:
            result = _OUTSIDE_SCHEDULE[number](thread, *arguments)
        except OSError as error:
            return self._error_result(thread, error)
        return None if result is UNLOGGED else result

    def _await_answer(self, thread: Thread, handler: Waiting) -> Waiting:
        try:
            return (yield from handler)
        except OSError as error:
            return self._error_result(thread, error)

    def _after_stop(self, thread: Thread, stop: int) -> Waiting:
        """Handle a ptrace stop.

        Returns the number of deferred calls completed, and whether the time slice continues.
        """
        thread.notification = None
        before = (self.scheduler.now, self._published_machine)
        if stop == spinning.SPINS and _may_nap(thread) and self._spin_traps.add(thread):
            self.log.add(self.scheduler.now, thread, SPIN, thread.spin_length)
            return (yield from self._after_spin(thread))
        if stop == TRAPPED and self._spin_traps.has_fired(thread):
            if self._spin_traps.count_arrival(thread):
                return (yield from self._after_spin(thread))
            stop = HANDLED
        if stop == TRAPPED:
            stop = yield from self.breakpoints.on_trap(thread, complete_deferred)
        if stop in (HANDLED, spinning.HARMLESS_STOP):  # a breakpoint or a check for a spin must not change the run
            same_slice = before == (self.scheduler.now, self._published_machine)
            return 0, same_slice
        deferred = complete_deferred(thread)
        yield from self._on_stop(thread, stop)
        return deferred, False

    def _after_spin(self, thread: Thread) -> Waiting:
        thread.calls += 1
        deferred = complete_deferred(thread)
        self.scheduler.wake_monitor(thread.process)
        yield from self._pollers.after_spin(thread)
        return deferred, False

    @staticmethod
    def _error_result(thread: Thread, error: OSError) -> int:
        """Turn a handler's error into the system call's result.

        Re-raise it if the kernel has already executed the call.
        """
        if thread.notification is None or not error.errno:
            raise error
        return -error.errno

    @staticmethod
    def _next_preemption(machine: Machine, logged: int) -> int:
        """Draw the count of logged calls at which the thread must let others run."""
        return min(CALLS_BEFORE_YIELD, logged + 1 + int(2 * machine.calls_per_turn * machine.draw()))

    def _preempt(self, thread: Thread, busy_waits: bool) -> Waiting:
        if busy_waits:
            self.watchdog.count_busy_calls(thread, self.scheduler.now)
            yield from self.scheduler.back_off(thread)
        else:
            self.scheduler.runnable.append(thread)
            yield

    def _publish_clock(self, machine: Machine) -> None:
        words = self.pages.words
        clock = machine.clock
        if clock.rate == 1.0:
            self._published_machine = machine
            words[MONOTONIC_OFFSET] = clock.ahead_ns
        else:
            self._published_machine = None
            words[MONOTONIC_OFFSET] = machine.monotonic() - self.scheduler.now
        words[WALL_OFFSET] = clock.wall_offset_ns

    def _wait(self, thread: Thread) -> int:
        """The slow way to wait for a running thread.

        Returns the status of its next ptrace stop, ``spinning.SPINS``, or ``NO_STOP`` with its next call in
        ``_received``.
        """
        watchdog = self.watchdog
        first_examined_s = EXPECTED_SPIN_S if _may_nap(thread) else FIRST_EXAMINED_S
        while True:
            watchdog.child_changed = False
            tid, status = os.waitpid(thread.tid, os.WNOHANG | ALL_CHILDREN)
            if tid and not os.WIFSTOPPED(status):
                raise outside_signals.killed(thread.process)
            if tid:
                return status
            computed_s = watchdog.check(thread)
            may_spin = computed_s and (thread.spin_length or computed_s >= first_examined_s)
            if may_spin and watchdog.running is thread:
                longest_loop = max(thread.spin_length, int(computed_s * EXAMINED_PER_S))
                return spinning.detect_spin(thread, longest_loop)
            try:
                if not watchdog.child_changed:
                    self._received[:] = EMPTY
                    return interruptible_ioctl(thread.process.listener, RECEIVE, self._received)
            except OSError as error:
                if error.errno not in (errno.EINTR, errno.ENOENT):
                    raise

    def await_repeated_call(self, thread: Thread) -> None:
        """Wait until a thread whose call was restarted has made it again."""
        if self._wait(thread) != NO_STOP:
            raise Disturbed(f"a process of {thread.machine.name} received a signal from outside")
        thread.notification, *_ = NOTIFICATION.unpack(self._received)

    def until_stop(self, thread: Thread) -> int:
        """Let the kernel execute the running thread's calls until its next ptrace stop. Returns the wait status."""
        while (stop := self._wait(thread)) == NO_STOP:
            thread.notification, *_ = NOTIFICATION.unpack(self._received)
            thread.respond(None)
        return stop
