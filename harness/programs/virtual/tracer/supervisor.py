"""The life cycle of traced processes and threads: start, fork, exec, signals and exit.

The kernel carries out each of these, and the supervisor waits until it has finished, so that nothing happens in the
background. ``thread_runner.py`` runs the threads in between.
"""

import os
import resource
import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from harness.host import procfs
from harness.host.syscalls import pidfd_open
from harness.programs.virtual.calls import HANDLERS
from harness.programs.virtual.calls.children import notify_parent_and_children
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.futexes import wake_all_shared
from harness.programs.virtual.calls.signals import report_state
from harness.programs.virtual.kernel import call_log, outside_signals, seccomp, tracee, x86_64
from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.clock import ClockPages
from harness.programs.virtual.kernel.descriptors import Description
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.tracee import (
    ALL_CHILDREN,
    CONT,
    Process,
    Thread,
    Waiting,
    bit,
    ptrace,
    ptrace_event,
)
from harness.programs.virtual.kernel.waiting import IGNORED_BY_DEFAULT
from harness.programs.virtual.questions import PythonModule
from harness.programs.virtual.runtimes import go_runtime
from harness.programs.virtual.runtimes.record import Runtimes
from harness.programs.virtual.runtimes.shortcuts import SHORTCUT_HANDLERS
from harness.programs.virtual.tracer import spinning
from harness.programs.virtual.tracer.breakpoints import TRAPPED, Breakpoints
from harness.programs.virtual.tracer.call_printer import CallPrinter
from harness.programs.virtual.tracer.fatal_signals import FatalSignals
from harness.programs.virtual.tracer.instructions import Instructions
from harness.programs.virtual.tracer.thread_runner import ThreadRunner
from harness.programs.virtual.tracer.watchdog import Watchdog

STOPPING = (signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU)

# A spinning thread is delayed by ``SPIN_NS`` per instruction of its loop. The delay doubles with each consecutive spin.
SPIN_NS = 10_000
MAX_SPIN_NS = 10**10
MAX_SPINS = 25


_PIDFD_THREAD = os.O_EXCL


def processor_s(who: int) -> float:
    usage = resource.getrusage(who)
    return usage.ru_utime + usage.ru_stime


def _run_to_first_trap(pid: int) -> bool:
    """Let a new process run until ``become_tracee`` stops it. Returns False if it exits first."""
    while True:
        _, status = os.waitpid(pid, ALL_CHILDREN)
        if status == TRAPPED:
            return True
        if not os.WIFSTOPPED(status):
            return False
        passes_signal = not ptrace_event(status) and os.WSTOPSIG(status) != signal.SIGCHLD
        ptrace(CONT, pid, None, os.WSTOPSIG(status) if passes_signal else 0)


def _wait_for_exit(tid: int) -> int:
    """Let a dying thread run to its end, and return its wait status."""
    while True:
        _, status = os.waitpid(tid, ALL_CHILDREN)
        if not os.WIFSTOPPED(status):
            return status
        ptrace(CONT, tid, None, None)


def _reap_orphans() -> None:
    """The tracer is process 1, so it inherits the zombies of a process that has ended."""
    with suppress(ChildProcessError):
        while True:
            pid, _ = os.waitpid(-1, os.WNOHANG)
            if not pid:
                return


class Supervisor:
    def __init__(self, scheduler: Scheduler, log: CallLog, pages: ClockPages, instructions: Instructions) -> None:
        self.scheduler = scheduler
        self.log = log
        self.pages = pages
        self.instructions = instructions
        self.runtimes = Runtimes()
        self.watchdog = Watchdog(self.runtimes)
        self.breakpoints = Breakpoints(self.runtimes)
        self.fatal_signals = FatalSignals()
        self.real_start_ns = pages.created_ns
        """The host's wall clock when the run began. A later file timestamp would reveal real time to the program."""
        self.executed: dict[str, None] = {}
        """The paths of the host's binaries that the programs have loaded, in order."""
        self.opened: set[bytes] = set()
        """See ``opened_files.py``."""
        self.proc_device = os.stat("/proc").st_dev  # noqa: PTH116
        self.owners: dict[int, Machine] = {}
        """The machine of every process id that has been used."""
        self.on_end: Callable[[Process, int], None] = lambda process, code: None
        self.on_thread_end: Callable[[Thread], None] = lambda thread: None
        self.compile_python: Callable[[PythonModule], bytes] = lambda module: b""
        self.print_call: CallPrinter | None = None
        self.runner: ThreadRunner = ThreadRunner(scheduler, log, pages, self.watchdog, self.breakpoints, self._on_stop)

    # -- starting and ending processes

    def spawn(self, machine: Machine, program: str, fork: Callable[[int], int]) -> Process | None:
        """Start and trace a process; None if its setup fails.

        ``fork`` receives the pipe that ``become_tracee`` waits on.
        """
        wait_for_tracer, release = os.pipe()
        pid = fork(wait_for_tracer)
        seized = ptrace(tracee.SEIZE, pid, None, tracee.OPTIONS) == 0
        error = seccomp.last_error()
        os.write(release, b"!")
        os.close(release)
        os.close(wait_for_tracer)
        if not seized:
            raise error
        if not _run_to_first_trap(pid):
            return None
        process = Process(pid, machine, parent=None, program=program)
        process.handlers = HANDLERS if machine.is_node else SHORTCUT_HANDLERS
        machine.processes.append(process)
        thread = self._adopt(pid, process)
        thread.load_registers()
        # The process has passed its seccomp listener as the argument of the trap.
        process.listener = process.borrow(thread.registers[x86_64.ARGUMENTS[0]])
        seccomp.prefer_same_core(process.listener)
        return process

    def _adopt(self, tid: int, process: Process) -> Thread:
        thread = Thread(tid, process)
        thread.coroutine = self.runner.run(thread)
        self.scheduler.runnable.append(thread)
        return thread

    def kill(self, process: Process) -> None:
        if process.threads:
            if self.print_call is not None:
                self.print_call.killed(process)
            self._before_death(process)
            os.kill(process.pid, signal.SIGKILL)
            self.reap(process)

    def reap(self, process: Process) -> None:
        """The process is dying: wait until it is gone, and notify its parent, its children and the harness."""
        machine = process.machine
        before_s = processor_s(resource.RUSAGE_CHILDREN)
        threads, process.threads = process.threads, []
        for thread in threads:
            if thread.tid != process.pid:
                _wait_for_exit(thread.tid)
        status = _wait_for_exit(process.pid)  # the kernel reports the main thread last
        for thread in threads:
            self._forget(thread)
        process.shortcuts.clear()  # its memory is gone
        process.forget_descriptors(list(process.files))
        process.timers.clear()
        process.interval_timers.clear()
        for fd in (*process.last_files, process.handle, process.memory):
            os.close(fd)
        machine.processes.remove(process)
        if not any(other.listener == process.listener for other in machine.processes):
            os.close(process.listener)
        _reap_orphans()
        machine.usage.processor_s += processor_s(resource.RUSAGE_CHILDREN) - before_s
        code = os.waitstatus_to_exitcode(status)
        if code or not machine.processes:
            machine.last_death_ns = self.scheduler.now
        self.log.rows.append((self.scheduler.now, machine.number, process.pid, call_log.EXIT, code))
        self._release_vfork_parent(process)
        wake_all_shared(machine)
        notify_parent_and_children(process)
        self.on_end(process, code)

    def _forget(self, thread: Thread) -> None:
        """End a dead thread's coroutine. If that coroutine is the caller, it returns by itself."""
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
            while thread.stat().thread_state != procfs.GONE:
                os.sched_yield()
        else:
            os.waitpid(thread.tid, ALL_CHILDREN)
        process.threads.remove(thread)
        thread.alive = False
        self.on_thread_end(thread)
        if process.threads[0].tid != process.pid:  # ``borrow`` needs the pidfd of a live thread
            os.close(process.handle)
            try:
                process.handle = pidfd_open(process.threads[0].tid, _PIDFD_THREAD)
            except OSError:
                self.watchdog.abort_run(process.threads[0], "outlives its main thread, which needs Linux 6.9 or newer")
        wake_all_shared(thread.machine)

    def execute(self, thread: Thread) -> bool:
        """Carry out the thread's exec call. Returns whether it succeeded."""
        process = thread.process
        if not self._exec_in_kernel(thread):
            return False
        for other in list(process.threads):
            if other is not thread:
                self._forget(other)
        thread.tid = process.pid  # exec makes its caller the main thread
        process.threads = [thread]
        process.is_launcher = False
        process.shortcuts.clear()  # its memory is gone
        process.forget_descriptors(list(process.files))
        process.signal_files.clear()
        process.timers.clear()  # but its interval timers survive
        os.close(process.memory)
        process.memory = os.open(f"/proc/{process.pid}/mem", os.O_RDWR)
        ptrace(tracee.SYSCALL, thread.tid, None, None)  # run to the end of the exec call
        os.waitpid(thread.tid, ALL_CHILDREN)
        self.pages.install(thread, self.runner.until_stop, self.instructions.traps_cpuid)
        go_runtime.prepare(thread, self.runner.until_stop, self.runtimes)
        self.breakpoints.executed(process)
        self._release_vfork_parent(process)
        return True

    def _exec_in_kernel(self, thread: Thread) -> bool:
        thread.interrupt()  # so that it also stops if the call fails
        thread.respond(None)
        while True:  # the process's other threads end first
            tid, status = os.waitpid(-1, ALL_CHILDREN)
            if os.WIFSTOPPED(status):
                return ptrace_event(status) == tracee.EXECUTED
            if os.waitstatus_to_exitcode(status) == -signal.SIGKILL and tid == thread.process.pid:
                raise outside_signals.killed(thread.process)
            if tid == thread.process.pid:
                self.watchdog.abort_run(thread, "was killed by the kernel while it called exec")

    def before_exit(self, thread: Thread, by_signal: int = 0) -> None:
        """The thread is about to end its own process."""
        self._before_death(thread.process)
        self.fatal_signals.process_ends(thread, by_signal)

    def _before_death(self, process: Process) -> None:
        """Record the binaries that the process has loaded. If it is multithreaded, keep its files open until ``reap``.

        Threads die in any order, so epoll could otherwise report the closed files either before or after the exit.
        """
        outside_signals.check_alive([process])
        if len(process.threads) > 1:
            fds = sorted(map(int, os.listdir(f"/proc/{process.threads[0].tid}/fd")))  # noqa: PTH208
            process.last_files = [own_fd for own_fd in map(process.borrow, fds) if own_fd >= 0]
        is_harness_code = process.is_launcher or (not process.machine.is_node and process.parent is None)
        if not process.machine.image and not is_harness_code:
            for line in Path(f"/proc/{process.threads[0].tid}/maps").read_bytes().splitlines():
                if b" r-xp " in line and b"/" in line:
                    self.executed[os.fsdecode(line[line.index(b"/") :])] = None

    def open_files(self, machine: Machine) -> Iterator[Description]:
        for process in machine.processes:
            for name in os.listdir(f"/proc/{process.threads[0].tid}/fd"):  # noqa: PTH208
                yield describe(process.threads[0], int(name))

    def opens_java_code(self, thread: Thread, path: bytes) -> None:
        """The thread is about to open a jar or a class file."""
        self.breakpoints.java.opens(thread, path)

    # -- ptrace stops

    def _on_stop(self, thread: Thread, status: int) -> Waiting:
        event = ptrace_event(status)
        if status == spinning.SPINS:
            yield from self._on_spin(thread)
        elif not os.WIFSTOPPED(status):
            raise outside_signals.killed(thread.process)
        elif event in (tracee.FORKED, tracee.VFORKED, tracee.CLONED):
            yield from self._on_clone(thread, event)
        elif not event:
            number = os.WSTOPSIG(status)
            if number == signal.SIGSEGV and self.instructions.emulate(thread):
                return
            yield from self._on_signal(thread, number)

    def _on_spin(self, thread: Thread) -> Waiting:
        """The thread busy-waits without system calls. Delay it, so that the one it waits for can run."""
        thread.calls += 1
        thread.spins += 1
        self.log.add(self.scheduler.now, thread, call_log.SPIN, thread.spin_length)
        if thread.spins > MAX_SPINS:
            self.watchdog.report_loop(thread, "is in an endless loop that makes no system call")
        self.watchdog.count_spin(thread, self.scheduler.now)
        delay_ns = SPIN_NS * thread.spin_length * 2**thread.spins
        yield from self.scheduler.delay(thread, min(delay_ns, MAX_SPIN_NS))

    def _on_clone(self, thread: Thread, event: int) -> Waiting:
        """Adopt the thread or process that ``thread`` has just created."""
        tid = thread.event_message()
        process = thread.process
        os.waitpid(tid, ALL_CHILDREN)
        is_same_process = os.access(f"/proc/{process.pid}/task/{tid}", os.F_OK)
        if not is_same_process:
            process = Process(tid, thread.machine, parent=process, program=process.program)
            thread.machine.processes.append(process)
        self._adopt(tid, process)
        if event == tracee.VFORKED:
            process.vfork_parent = thread
            while process.vfork_parent is thread:
                self.scheduler.block(thread, None)
                yield

    def _on_signal(self, thread: Thread, number: int) -> Waiting:
        """Deliver a signal to the program's handler, or take its default action: ignore, stop or die."""
        outside_signals.check_delivered(thread, number)
        machine = thread.machine
        state = thread.signal_state()
        if self.print_call is not None:
            self.print_call.signal(thread, number)
        if state.caught & bit(number):
            thread.signal = number
            self.fatal_signals.handler_begins(thread, number)
            self.log.add(self.scheduler.now, thread, call_log.SIGNAL, number)
        elif (state.ignored | IGNORED_BY_DEFAULT) & bit(number):
            return
        elif number in STOPPING:
            thread.process.stopped = True
            report_state(thread.process, os.WUNTRACED, number)
            machine.holds.changed()
            self.scheduler.runnable.append(thread)
            yield
        else:
            self.before_exit(thread, number)
            ptrace(CONT, thread.tid, None, number)
            self.reap(thread.process)
