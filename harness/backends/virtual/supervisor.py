"""Runs threads: from one system call to the next, and through signals, fork, exec and exit."""

import errno
import fcntl
import os
import resource
import signal
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from types import GeneratorType
from typing import Any, NoReturn

from harness.backends.virtual import call_log, go_runtime, seccomp, spinning, tracee, user_calls, x86_64
from harness.backends.virtual.breakpoints import TRAPPED, Breakpoints
from harness.backends.virtual.call_log import NO_RESULT, CallLog
from harness.backends.virtual.calls import FILTER, HANDLERS, refuse
from harness.backends.virtual.calls.futexes import wake_all_shared
from harness.backends.virtual.calls.processes import notify_parent_and_children
from harness.backends.virtual.calls.signals import report_state
from harness.backends.virtual.clock import ClockPages
from harness.backends.virtual.debugging import CallPrinter
from harness.backends.virtual.descriptors import UNLOGGED, Description, describe
from harness.backends.virtual.injected_code import (
    DEFERRABLE_CALLS,
    DEFERRED_BYTES,
    MONOTONIC_OFFSET,
    NOW,
    READ_NS,
    SLICE_END,
    WALL_OFFSET,
)
from harness.backends.virtual.instructions import Instructions, native_function
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.scheduler import CALL_NS, Scheduler
from harness.backends.virtual.seccomp import CONTINUE, EMPTY, NOTIFICATION, RECEIVE, RESPONSE, SEND, interruptible_ioctl
from harness.backends.virtual.shortcuts import SHORTCUT_HANDLERS, complete_deferred
from harness.backends.virtual.tracee import ALL_CHILDREN, CONT, Process, Thread, Waiting, bit, ptrace
from harness.backends.virtual.waiting import IGNORED_BY_DEFAULT
from harness.backends.virtual.watchdog import Watchdog

SLICE_NS = 100_000
"""A thread that only reads the clock for this long is made to yield."""
LONG_SPIN, SLICE_LENGTHS = 16, 61
"""After ``LONG_SPIN`` yields in a row, a thread's slices cycle through ``SLICE_LENGTHS`` different lengths."""
CALLS_BEFORE_YIELD = 500
UNLOGGED_BEFORE_YIELD = 50_000
STOPPING = (signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU)

# A spinning thread is delayed by ``SPIN_NS`` per instruction of its loop. The delay doubles with each consecutive spin.
SPIN_NS = 10_000
MAX_SPIN_NS = 10**10
MAX_SPINS = 25

FIRST_EXAMINED_S = 0.5
"""A thread is examined for a spin only after computing this long. A loop that counts in memory looks like a spin but
ends by itself, and stopping it would make the run depend on real time."""
EXAMINED_PER_S = 4000
"""The longest spin loop to look for, in instructions per second that the thread has been computing."""
KILLED = "was killed from outside the simulation, perhaps for lack of memory"
_MPROTECT = x86_64.NUMBERS["mprotect"]
_OUTSIDE_SCHEDULE = {_MPROTECT: HANDLERS[_MPROTECT], **user_calls.HANDLERS}
"""Calls that must not affect the schedule. Allocators call mprotect at moments that may differ in a replay."""
CANNOT_RUN = 127
OPEN_FILES, MAX_OPEN_FILES = 16_384, 65_536
"""The soft and the hard limit. Some programs call close for every possible descriptor."""
_NO_ADDRESS_RANDOMIZATION = 0x40000
_PIDFD_THREAD = os.O_EXCL


def processor_s(who: int) -> float:
    return sum(resource.getrusage(who)[:2])


def become_tracee(
    fds: Sequence[int], prepare: Callable[[], None], run: Callable[[], object], call_filter: bytes = FILTER
) -> NoReturn:
    """In a new process: call ``prepare`` untraced, and then ``run`` under the filter.

    ``fds``: the pipe on which to wait for the tracer, and standard input, output and error."""
    code = CANNOT_RUN
    try:
        for number in (signal.SIGCHLD, signal.SIGALRM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        os.read(fds[0], 1)
        seccomp.libc.personality(_NO_ADDRESS_RANDOMIZATION)
        os.setpgid(0, 0)
        for fd, source in enumerate(fds[1:]):
            os.dup2(source, fd)
        os.umask(0o022)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        hard_limit = min(MAX_OPEN_FILES, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(OPEN_FILES, hard_limit), hard_limit))
        stop_for_tracer = native_function(x86_64.BREAKPOINT_FUNCTION)
        prepare()
        listener = seccomp.install(call_filter)
        stop_for_tracer(listener)
        os.close(listener)
        run()
        code = 0
    except OSError as error:
        os.write(2, f"{error}\n".encode())
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _varied_slice_ns(thread: Thread) -> int:
    """Equal slices would always stop a loop at the same point. If it holds a lock there, the lock's waiters starve."""
    return SLICE_NS + thread.yield_streak % SLICE_LENGTHS * READ_NS


class Supervisor:
    def __init__(self, scheduler: Scheduler, log: CallLog, pages: ClockPages, instructions: Instructions) -> None:
        self.scheduler = scheduler
        self.log = log
        self.pages = pages
        self.instructions = instructions
        self.watchdog = Watchdog()
        self.breakpoints = Breakpoints()
        self.real_start_ns = pages.created_ns
        """The host's wall clock when the run began. A later file timestamp would reveal real time to the program."""
        self.terminals = -1
        """The device of the terminals that programs print to."""
        self.executed: dict[str, None] = {}
        self.proc_device = os.stat("/proc").st_dev  # noqa: PTH116
        self.owners: dict[int, Machine] = {}
        """The machine of every process id that has been used."""
        self.on_end: Callable[[Process, int], None] = lambda process, code: None
        self.print_call: CallPrinter | None = None
        self._clock_of: Machine | None = None
        self._response = bytearray(RESPONSE.size)
        self._received = bytearray(NOTIFICATION.size)

    # -- starting and ending processes

    def spawn(self, machine: Machine, program: str, fork: Callable[[int], int]) -> Process | None:
        """Start and trace a process; None if its setup fails.
        ``fork`` receives the pipe that ``become_tracee`` waits on."""
        wait_for_tracer, release = os.pipe()
        pid = fork(wait_for_tracer)
        seized = ptrace(tracee.SEIZE, pid, None, tracee.OPTIONS) == 0
        error = seccomp.last_error()
        os.write(release, b"!")
        os.close(release)
        os.close(wait_for_tracer)
        if not seized:
            raise error
        while (status := os.waitpid(pid, ALL_CHILDREN)[1]) >> 8 != signal.SIGTRAP:
            if not os.WIFSTOPPED(status):
                return None
            ptrace(CONT, pid, None, 0 if status >> 16 or os.WSTOPSIG(status) == signal.SIGCHLD else os.WSTOPSIG(status))
        process = Process(pid, machine, -1, None, program)
        process.handlers = HANDLERS if machine.number >= 0 else SHORTCUT_HANDLERS
        machine.processes.append(process)
        thread = self._adopt(pid, process)
        thread.load_registers()
        process.listener = process.borrow(thread.registers[x86_64.ARGUMENTS[0]])
        seccomp.prefer_same_core(process.listener)
        return process

    def _adopt(self, tid: int, process: Process) -> Thread:
        thread = Thread(tid, process)
        thread.coroutine = self._run_thread(thread)
        self.scheduler.runnable.append(thread)
        return thread

    def kill(self, process: Process) -> None:
        if process.threads:
            if self.print_call is not None:
                self.print_call.signal(process.threads[0], signal.SIGKILL)
            self.before_death(process)
            os.kill(process.pid, signal.SIGKILL)
            self.reap(process)

    def reap(self, process: Process) -> None:
        """The process is dying: wait until it is gone, and notify its parent, its children and the harness."""
        machine = process.machine
        status = 0
        before_s = processor_s(resource.RUSAGE_CHILDREN)
        threads, process.threads = process.threads, []
        for tid in [thread.tid for thread in threads if thread.tid != process.pid] + [process.pid]:
            while os.WIFSTOPPED(status := os.waitpid(tid, ALL_CHILDREN)[1]):
                ptrace(CONT, tid, None, None)
        for thread in threads:
            self._forget(thread)
        process.shortcuts.clear()  # its memory is gone
        process.forget_descriptors(list(process.files))
        process.timers.clear()
        for fd in (*process.last_files, process.handle, process.memory):
            os.close(fd)
        machine.processes.remove(process)
        if not any(other.listener == process.listener for other in machine.processes):
            os.close(process.listener)
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:  # the tracer is PID 1, so it inherits the process's zombies
                pass
        machine.processor_s += processor_s(resource.RUSAGE_CHILDREN) - before_s
        code = os.waitstatus_to_exitcode(status)
        self.log.rows.append((self.scheduler.now, machine.number, process.pid, call_log.EXIT, code))
        self._release_vfork_parent(process)
        wake_all_shared(machine)
        notify_parent_and_children(process)
        self.on_end(process, code)

    def _forget(self, thread: Thread) -> None:
        thread.alive = False
        if not thread.coroutine.gi_running:  # type: ignore[attr-defined]
            thread.coroutine.close()

    def _release_vfork_parent(self, process: Process) -> None:
        if process.vfork_parent is not None:
            self.scheduler.wake(process.vfork_parent)
            process.vfork_parent = None

    def end_thread(self, thread: Thread) -> None:
        """End a thread that has called exit, while other threads of its process go on."""
        process = thread.process
        thread.respond(None)
        if thread.tid == process.pid:  # the kernel reports the main thread's end only with the last thread's
            while thread.state() != "Z":
                os.sched_yield()
        else:
            os.waitpid(thread.tid, ALL_CHILDREN)
        process.threads.remove(thread)
        thread.alive = False
        if process.threads[0].tid != process.pid:  # ``borrow`` needs the pidfd of a live thread
            os.close(process.handle)
            try:
                process.handle = os.pidfd_open(process.threads[0].tid, _PIDFD_THREAD)
            except OSError:
                self.watchdog.abort_run(process.threads[0], "outlives its main thread, which needs Linux 6.9 or newer")
        wake_all_shared(thread.machine)

    def execute(self, thread: Thread) -> bool:
        """Carry out the thread's exec call. Returns whether it succeeded."""
        process = thread.process
        thread.interrupt()
        thread.respond(None)
        while not os.WIFSTOPPED((found := os.waitpid(-1, ALL_CHILDREN))[1]):  # its other threads end first
            if found[0] == process.pid:
                self.watchdog.abort_run(thread, "was killed by the kernel while it called exec")
        if found[1] >> 16 != tracee.EXECUTED:
            return False
        for other in [one for one in process.threads if one is not thread]:
            self._forget(other)
        thread.tid, process.threads = process.pid, [thread]
        process.shortcuts.clear()  # its memory is gone
        process.forget_descriptors(list(process.files))
        process.signal_files.clear()
        process.timers = {key: timer for key, timer in process.timers.items() if key < 0}  # alarms survive
        os.close(process.memory)
        process.memory = os.open(f"/proc/{process.pid}/mem", os.O_RDWR)
        ptrace(tracee.SYSCALL, thread.tid, None, None)
        os.waitpid(thread.tid, ALL_CHILDREN)
        self.pages.install(thread, self.until_stop, self.instructions.traps_cpuid)
        go_runtime.prepare(thread, self.until_stop)
        self.breakpoints.executed(process)
        self._release_vfork_parent(process)
        return True

    def before_death(self, process: Process) -> None:
        """Record the binaries that the process has loaded. If it is multithreaded, keep its files open until ``reap``.
        Threads die in any order, so epoll could otherwise report the closed files either before or after the exit."""
        if len(process.threads) > 1:
            fds = sorted(map(int, os.listdir(f"/proc/{process.threads[0].tid}/fd")))  # noqa: PTH208
            process.last_files = [own_fd for own_fd in map(process.borrow, fds) if own_fd >= 0]
        if not process.machine.image and (process.machine.number >= 0 or process.parent is not None):
            for line in Path(f"/proc/{process.threads[0].tid}/maps").read_bytes().splitlines():
                if b" r-xp " in line and b"/" in line:
                    self.executed[os.fsdecode(line[line.index(b"/") :])] = None

    def open_files(self, machine: Machine) -> Iterator[Description]:
        for process in machine.processes:
            for name in os.listdir(f"/proc/{process.threads[0].tid}/fd"):  # noqa: PTH208
                yield describe(process.threads[0], int(name))

    def forget_clock(self) -> None:
        self._clock_of = None

    # -- running a thread

    def _run_thread(self, thread: Thread) -> Waiting:  # noqa: C901
        """The thread's coroutine: resume it, handle its next call or stop, and repeat.

        This loop runs once for every traced system call, so it uses local variables and is not split into methods.
        ``python -m benchmarks virtual`` measures the cost of a call.
        """
        machine = thread.machine
        scheduler = self.scheduler
        watchdog = self.watchdog
        listener = thread.process.listener
        words = self.pages.words
        events = scheduler.events
        log = self.log.rows.append
        clock = machine.clock
        pack_response = RESPONSE.pack_into
        unpack = NOTIFICATION.unpack
        ioctl = fcntl.ioctl
        response = self._response
        received = self._received
        process = thread.process
        result: Any = None
        logged = unlogged = 0
        preempt_at = self._next_preemption(machine, logged)
        same_slice = False
        while True:
            # Resume the thread, and wait until it makes a call or stops.
            if not same_slice:
                words[NOW] = now = scheduler.now
                words[SLICE_END] = now + (SLICE_NS if thread.yield_streak < LONG_SPIN else _varied_slice_ns(thread))
                words[DEFERRABLE_CALLS] = 0 if "sent" in scheduler.watched else preempt_at - logged
                if self._clock_of is not machine:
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
                    stop = self._wait(thread)
                else:
                    stop = interruptible_ioctl(listener, RECEIVE, received)
            except OSError:
                stop = self._wait(thread)
            watchdog.running = None
            scheduler.now = words[NOW]
            if self._clock_of is None:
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
                same_slice = True
                continue
            if words[DEFERRED_BYTES]:
                logged += complete_deferred(thread)
            thread.number = number
            thread.spins = 0
            thread.calls += 1
            if logged >= preempt_at or unlogged >= UNLOGGED_BEFORE_YIELD:
                yield from self._preempt(thread, logged >= CALLS_BEFORE_YIELD or unlogged >= UNLOGGED_BEFORE_YIELD)
                logged %= CALLS_BEFORE_YIELD
                unlogged = 0
                preempt_at = self._next_preemption(machine, logged)
            try:
                result = process.handlers.get(number, refuse)(thread, a, b, c, d, e, f)
                if type(result) is GeneratorType:
                    wait_count = thread.wait_count
                    result = yield from result
                    if thread.wait_count != wait_count:
                        preempt_at = max(1, preempt_at - logged)
                        logged = 0
                        unlogged = 0
            except OSError as error:
                result = self._error_result(thread, error)
            if not thread.alive:
                return

            # Record it.
            if self.print_call is not None:
                self.print_call(thread, (a, b, c, d, e, f), result)
            if result is UNLOGGED:
                result = None
                unlogged += 1
                continue
            scheduler.now = now = scheduler.now + CALL_NS
            log((now, machine.number, thread.tid, number, NO_RESULT if result is None else result))
            machine.calls += 1
            logged += 1
            if events:
                scheduler.suspended = thread
                yield

    def _answer_at_once(self, thread: Thread, number: int, *arguments: int) -> int | None:
        try:
            result = _OUTSIDE_SCHEDULE[number](thread, *arguments)
        except OSError as error:
            return self._error_result(thread, error)
        return None if result is UNLOGGED else result

    def _after_stop(self, thread: Thread, stop: int) -> Waiting:
        """Handle a ptrace stop. Returns the number of deferred calls completed,
        and whether the time slice continues."""
        thread.notification = None
        before = (self.scheduler.now, self._clock_of)
        if stop == TRAPPED:
            stop = yield from self.breakpoints.on_trap(thread, complete_deferred)
        if stop in (0, spinning.HARMLESS_STOP):  # a breakpoint or a check for a spin must not change the run
            return 0, before == (self.scheduler.now, self._clock_of)
        deferred = complete_deferred(thread)
        yield from self._on_stop(thread, stop)
        return deferred, False

    @staticmethod
    def _error_result(thread: Thread, error: OSError) -> int:
        """Turn a handler's error into the system call's result.
        Re-raise it if the kernel has already executed the call."""
        if thread.notification is None or not error.errno:
            raise error
        return -error.errno

    @staticmethod
    def _next_preemption(machine: Machine, logged: int) -> int:
        return min(CALLS_BEFORE_YIELD, logged + 1 + int(2 * machine.calls_per_turn * machine.draw()))

    def _preempt(self, thread: Thread, spins: bool) -> Waiting:
        if spins:
            yield from self.scheduler.back_off(thread)
        else:
            self.scheduler.runnable.append(thread)
            yield

    def _publish_clock(self, machine: Machine) -> None:
        words, clock = self.pages.words, machine.clock
        self._clock_of = machine if clock.rate == 1.0 else None
        words[MONOTONIC_OFFSET] = clock.ahead_ns if self._clock_of else machine.monotonic() - self.scheduler.now
        words[WALL_OFFSET] = clock.wall_offset_ns

    def _wait(self, thread: Thread) -> int:
        """Returns the status of the thread's next ptrace stop, or 0 with its next notification in ``_received``."""
        watchdog = self.watchdog
        while True:
            watchdog.child_changed = False
            tid, status = os.waitpid(thread.tid, os.WNOHANG | ALL_CHILDREN)
            if tid and not os.WIFSTOPPED(status):
                watchdog.abort_run(thread, KILLED)
            if tid:
                return status
            computed_s = watchdog.check(thread)
            if computed_s and (thread.loop or computed_s >= FIRST_EXAMINED_S) and watchdog.running is thread:
                return spinning.detect_spin(thread, max(thread.loop, int(computed_s * EXAMINED_PER_S)))
            try:
                if not watchdog.child_changed:
                    self._received[:] = EMPTY
                    return interruptible_ioctl(thread.process.listener, RECEIVE, self._received)
            except OSError as error:
                if error.errno not in (errno.EINTR, errno.ENOENT):
                    raise

    def until_stop(self, thread: Thread) -> int:
        while not (stop := self._wait(thread)):
            thread.notification = NOTIFICATION.unpack(self._received)[0]
            thread.respond(None)
        return stop

    def _on_stop(self, thread: Thread, status: int) -> Waiting:
        event, number = status >> 16, os.WSTOPSIG(status)
        if status == spinning.SPINS:
            thread.calls, thread.spins = thread.calls + 1, thread.spins + 1
            self.log.add(self.scheduler.now, thread, call_log.SPIN, thread.loop)
            if thread.spins > MAX_SPINS:
                self.watchdog.abort_run(thread, "is in an endless loop that makes no system call")
            self.watchdog.count_spin(thread, self.scheduler.now)
            yield from self.scheduler.delay(thread, min(SPIN_NS * thread.loop << thread.spins, MAX_SPIN_NS))
        elif not os.WIFSTOPPED(status):
            self.watchdog.abort_run(thread, KILLED)
        elif event in (tracee.FORKED, tracee.VFORKED, tracee.CLONED):
            yield from self._on_clone(thread, event)
        elif not event and not (number == signal.SIGSEGV and self.instructions.emulate(thread)):
            yield from self._on_signal(thread, number)

    def _on_clone(self, thread: Thread, event: int) -> Waiting:
        tid, process = thread.event_message(), thread.process
        os.waitpid(tid, ALL_CHILDREN)
        if not os.access(f"/proc/{process.pid}/task/{tid}", os.F_OK):
            process = Process(tid, thread.machine, process.listener, process, process.program)
            thread.machine.processes.append(process)
        self._adopt(tid, process)
        if event == tracee.VFORKED:
            process.vfork_parent = thread
            while process.vfork_parent is thread:
                self.scheduler.block(thread, None)
                yield

    def _on_signal(self, thread: Thread, number: int) -> Waiting:
        machine, state = thread.machine, thread.signal_state()
        if self.print_call is not None:
            self.print_call.signal(thread, number)
        if state.caught & bit(number):
            thread.signal = number
            self.log.add(self.scheduler.now, thread, call_log.SIGNAL, number)
        elif (state.ignored | IGNORED_BY_DEFAULT) & bit(number):
            return
        elif number in STOPPING:
            thread.process.stopped = True
            report_state(thread.process, os.WUNTRACED, number)
            machine.holds_changed()
            self.scheduler.runnable.append(thread)
            yield
        else:
            self.before_death(thread.process)
            ptrace(CONT, thread.tid, None, number)
            self.reap(thread.process)
