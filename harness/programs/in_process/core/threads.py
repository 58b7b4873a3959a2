"""Threads and processes. A thread is a greenlet. Whenever it waits, it runs the scheduler and switches to the next one.

A killed thread is never resumed, so none of its ``finally`` blocks or finalizers run.
"""

import errno
import os
import sys
import sysconfig
from collections.abc import Callable, Iterator, Sequence
from itertools import count
from pathlib import Path
from types import FrameType, GeneratorType, ModuleType
from typing import Any, NoReturn

from greenlet import getcurrent, greenlet

from harness.programs.in_process.core.free_descriptors import FreeDescriptors
from harness.programs.in_process.core.interpreter import HOST, Active, Interpreter
from harness.programs.virtual.kernel import tracee
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import POLLING_STREAK, Scheduler
from harness.programs.virtual.messages import Unsupported
from harness.record.activity import Act
lazy from harness.programs.in_process.core.files import File
lazy from harness.programs.in_process.core.supervisor import Supervisor

STEPS_BEFORE_YIELD = 500
"""A thread that makes this many calls or takes this many locks without waiting is delayed, so that time passes."""
POLLS_BEFORE_YIELD = 100
"""The same for calls in a row that find nothing, and reads of the clock."""
POLLS_OF_DECLARED_LOOP = 10
"""With ``busy_waits``, once the thread is known to poll."""
STANDARD_LIBRARY = (sysconfig.get_path("stdlib") + "/", "<frozen ")
HARNESS = str(Path(__file__).parents[3]) + "/"
_NO_DESCRIPTOR = -1
_wait_numbers = count(1)


class _Cpu:
    """The state of the one real thread."""

    __slots__ = ("asyncio", "expected", "hub", "thread", "turns")

    def __init__(self) -> None:
        self.hub = getcurrent()
        """The greenlet of the harness's requests."""
        self.turns: Any = None
        """The scheduler's generator of the threads that run next."""
        self.thread: Thread
        """The thread that runs, or ran last."""
        self.expected: BaseException | None = None
        """The latest exception that is meant for the program; see ``for_program``."""
        self.asyncio: ModuleType | None = None
        """``_asyncio``, once a program has imported it."""


cpu = _Cpu()


def for_program[Error: BaseException](error: Error) -> Error:
    """Raise the result to give the program an exception other than OSError. Any other one ends the run."""
    cpu.expected = error
    return error


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


def leave(reason: str) -> NoReturn:
    """End the run, because only the tracer can go on. ``reason`` is a clause such as "it calls os.fork"."""
    place = _users_line(sys._getframe())
    end_run(Unsupported(f"{reason} ({place})" if place else reason))


def end_run(error: BaseException) -> NoReturn:
    """The exception appears in the hub, so that no program can catch it."""
    HOST.activate()
    cpu.hub.throw(error)
    raise AssertionError("a thread was resumed after the end of the run")


def is_backends_frame(frame: FrameType) -> bool:
    module = HOST.modules.get(frame.f_globals.get("__name__", ""))
    return frame.f_code.co_filename.startswith(HARNESS) and getattr(module, "__dict__", None) is frame.f_globals


def program_frames(frame: FrameType | None) -> Iterator[FrameType]:
    """The innermost comes first."""
    while frame is not None:
        if not is_backends_frame(frame):
            yield frame
        frame = frame.f_back


def _is_in_program() -> bool:
    return getcurrent() is not cpu.hub and not (cpu.turns and cpu.turns.gi_running)


def _users_line(innermost: FrameType) -> str:
    """The user's own code says more than an installed package."""
    if not _is_in_program():
        return ""
    frames = [
        frame
        for frame in program_frames(innermost)
        if "-packages/" in frame.f_code.co_filename or not frame.f_code.co_filename.startswith(STANDARD_LIBRARY)
    ]
    frames.sort(key=lambda frame: "-packages/" in frame.f_code.co_filename)
    return f"{Path(frames[0].f_code.co_filename).name}:{frames[0].f_lineno}" if frames else ""


class _NoDescriptors:
    """In place of the scheduler's epoll instance. Each file wakes its own waiters."""

    @staticmethod
    def modify(fd: int, events: int) -> None:
        pass


class GreenletScheduler(Scheduler):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.ready.close()
        self.ready = _NoDescriptors()  # type: ignore[assignment]

    def thread_in_call(self) -> Thread | None:
        return cpu.thread if _is_in_program() else None

    def run(self, until_ns: int) -> None:
        cpu.turns = self._turns(until_ns)
        for thread in cpu.turns:
            starting = thread
            while starting:
                cpu.thread = starting
                starting.interpreter.activate()
                starting = starting.greenlet.switch()  # it returns any new thread that must start next


class Process(tracee.Process):
    files: dict[int, File]  # type: ignore[assignment]
    threads: list[Thread]  # type: ignore[assignment]
    parent: Process | None

    def __init__(
        self, pid: int, machine: Machine, parent: Process | None, program: str, interpreter: Interpreter
    ) -> None:
        super().__init__(pid, machine, parent, program)
        self.supervisor: Supervisor = machine.supervisor  # type: ignore[assignment]
        self.listener = _NO_DESCRIPTOR
        self.interpreter = interpreter
        self.command: Sequence[str] = ()
        self.directory = "/"
        self.umask: int = parent.umask if parent else 0o022
        self.processor_ns = 0
        self.inheritable: set[int] = {0, 1, 2}
        self.free_descriptors = FreeDescriptors()
        self.owns_files = True
        """The clients' processes share one interpreter, and so one table of descriptors."""
        self.exit_codes: dict[int, int] = {}
        """The children that have ended, and that it has not waited for."""
        self.child_waiters: list[Thread] = []
        self.signal_handlers: dict[int, Any] = {}
        self.pending_signals: list[int] = []
        self.blocked_signals: set[int] = set()
        self.wakeup_fd = _NO_DESCRIPTOR
        self.semaphores: list[Any] = []
        """Its handles on the semaphores of ``multiprocessing``."""
        self.joined_at_exit: list[Any] = []

    def _attach(self) -> tuple[int, int]:
        return _NO_DESCRIPTOR, _NO_DESCRIPTOR

    def borrow(self, fd: int) -> int:
        """It has no real descriptors."""
        return _NO_DESCRIPTOR

    def add(self, file: File, fd: int | None = None) -> int:
        """``fd`` must be free. By default it is the lowest that is."""
        if fd is None:
            fd = self.free_descriptors.lowest(self.files)
        self.files[fd] = file
        file.references += 1
        return fd

    def file(self, fd: int) -> File:
        try:
            return self.files[fd]
        except KeyError:
            raise os_error(errno.EBADF) from None

    def close(self, fd: int) -> None:
        file = self.file(fd)
        del self.files[fd]
        self.free_descriptors.note_close(fd)
        self.inheritable.discard(fd)
        if not file.can_be_polled:
            file.on_close(self)
        file.drop()


class Thread(tracee.Thread):
    __slots__ = (
        "_activity", "_busy_steps", "awaited", "greenlet", "has_waited", "interpreter", "locals", "name",
        "owed_delay_ns", "own_link", "polls", "rows", "scheduler", "steps_left", "taken_semaphore", "wait_number",
    )  # fmt: skip
    process: Process

    def __init__(self, tid: int, process: Process, body: Callable[[], object]) -> None:
        super().__init__(tid, process)
        self.scheduler = process.machine.scheduler
        self.rows = process.supervisor.log.rows
        self._activity: Any = self.scheduler.activity if process.machine.is_node else None
        self.interpreter = process.interpreter
        self.own_link = process.machine.network.links.rules_on[process.machine.number, process.machine.number]
        """The faults on the messages within its machine."""
        self.greenlet = greenlet(body, cpu.hub)
        self.name = "python"
        self.locals: list[Callable[[], dict[Thread, Any] | None]] = []
        """Weak references to the attributes of each ``threading.local`` object that it has used."""
        self.awaited: Any = None
        """The file or semaphore for which it waits."""
        self.taken_semaphore: Any = None
        self.has_waited = True
        """Whether it has waited since a fault last made its messages late."""
        self.wait_number = 0
        """Orders the threads that wait for one file by when they began to."""
        self.owed_delay_ns = 0
        self.polls = 0
        self._busy_steps = 0
        self.steps_left = STEPS_BEFORE_YIELD
        """The calls and locks until it must let other threads run."""

    def proc_file(self, name: str) -> bytes:
        """The files in /proc that shared code reads."""
        if name == "comm":
            return self.name.encode()
        if name == "cmdline":
            return b"".join(os.fsencode(word) + b"\0" for word in self.process.command)
        fd = next((fd for fd, file in self.process.files.items() if file is self.awaited), None)
        if name != "syscall" or fd is None:
            raise os_error(errno.ENOENT)
        return b"%d %#x" % (self.syscall, fd)

    # -- turns

    def end_turn(self) -> None:
        """CPython keeps asyncio's loop and task with the real thread, so each greenlet takes its own away."""
        try:
            following = next(cpu.turns, None)
        except BaseException as error:
            end_run(error)
        if following is self:
            return
        asyncio = cpu.asyncio
        loop = asyncio and asyncio._get_running_loop()
        if asyncio and loop is not None:
            task = asyncio._swap_current_task(loop, None)
            hooks = sys.get_asyncgen_hooks()
            asyncio._set_running_loop(None)
        if following is not None and following.greenlet:
            cpu.thread = following
            if following.interpreter is not Active.interpreter:
                following.interpreter.activate()
            following.greenlet.switch()
        else:  # a new greenlet would build on the stack of the one that starts it
            cpu.hub.switch(following)
        if asyncio and loop is not None:
            asyncio._set_running_loop(loop)
            sys.set_asyncgen_hooks(*hooks)
            if task is not None:
                asyncio._swap_current_task(loop, task)

    def finish(self, result: Any) -> Any:
        """Take the result of shared code, which is a generator if it has to wait."""
        if type(result) is not GeneratorType:
            return result
        try:
            while True:
                next(result)
                self.end_turn()
        except StopIteration as stop:
            return stop.value

    def wait(self, deadline: int | None) -> None:
        """Block until ``Scheduler.wake``, a signal, or that reading of the monotonic clock. It may return early."""
        self.wait_number = next(_wait_numbers)
        if not self.signalled:
            self.polls = self.yield_streak = self._busy_steps = 0
            self.has_waited = True
            self.scheduler.block(self, deadline, False, False)
            self.end_turn()
        if self.signalled:
            self.process.supervisor.run_handlers(self)

    def wait_in(self, waiters: list[Thread], deadline: int | None) -> None:
        waiters.append(self)
        try:
            self.wait(deadline)
        finally:
            waiters.remove(self)

    def deadline_after(self, timeout_s: float | None) -> int | None:
        return None if timeout_s is None else self.machine.monotonic() + int(timeout_s * 1e9 + 0.999)

    def is_past(self, deadline: int | None) -> bool:
        return deadline is not None and self.machine.monotonic() >= deadline

    def delay(self, duration_ns: int) -> None:
        if duration_ns:
            self.finish(self.scheduler.delay(self, duration_ns))

    # -- calls

    def before_return(self, number: int, result: int) -> None:
        """A system call has been logged. Let a trigger, a signal or another thread act before the program goes on."""
        machine = self.machine
        if self.scheduler.events:
            self.scheduler.suspended = self
            self.end_turn()
        if machine.observer is not None:
            machine.observer.call_returns(self, (), result)
        if machine.interleaving is not None:
            self.finish(machine.interleaving.at_call(self, number, 0, returns=True, result=result))
        if self.steps_left < 0:
            self.preempt()
        if self.signalled:
            self.process.supervisor.run_handlers(self)
        if result < 0:
            self.count_poll()

    def preempt(self) -> None:
        machine = self.machine
        self.steps_left = min(STEPS_BEFORE_YIELD, 1 + int(2 * machine.calls_per_turn * machine.draw()))
        self._busy_steps += self.steps_left
        if self._busy_steps > STEPS_BEFORE_YIELD:
            self._busy_steps = self.steps_left
            self.finish(self.scheduler.back_off(self))
        else:
            self.scheduler.runnable.append(self)
            self.end_turn()

    def count_poll(self) -> None:
        """The thread has looked for something without waiting. A call that achieves something resets ``polls``."""
        self.polls += 1
        if self.polls >= POLLS_OF_DECLARED_LOOP:
            self.limit_polling()

    def limit_polling(self) -> None:
        is_known = self.yield_streak >= POLLING_STREAK and self.machine.virtual.busy_waits
        if is_known or self.polls >= POLLS_BEFORE_YIELD:
            self.polls = 0
            self.finish(self.scheduler.back_off(self))
            if self.signalled:
                self.process.supervisor.run_handlers(self)

    def note(self, act: Act) -> None:
        """The call has achieved something."""
        self.polls = 0
        if self._activity is not None:
            self._activity.add(self, act)

    def note_received(self) -> None:
        self.polls = 0
        if self._activity is not None:
            self._activity.received(self)
