"""Threads and processes of the programs under test, and what the tracer can do to them.

A thread that is not running is parked in one of two ways. It waits for the answer to a seccomp notification
(``notification`` is its id), or it is in a ptrace stop. Notifications are the fast path; ptrace is needed for
registers, signals, and the creation and exit of threads.
"""

import ctypes
import errno
import fcntl
import os
import re
import signal
import struct
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from harness.host import procfs
from harness.host.syscalls import pidfd_open
from harness.programs.virtual.kernel import seccomp, x86_64
from harness.programs.virtual.kernel.identity import Identity
from harness.programs.virtual.kernel.injected_code import NO_SHORTCUTS, SHORTCUTS
from harness.programs.virtual.kernel.seccomp import CONTINUE, RESPONSE, SEND, libc
from harness.programs.virtual.kernel.x86_64 import ARGUMENTS, CALL_NUMBER, INSTRUCTION, RESULT
lazy from harness.programs.virtual.kernel.descriptors import Description
lazy from harness.programs.virtual.kernel.machine import Machine

Waiting = Generator[None, None, Any]
"""Code that runs on behalf of a thread. It yields whenever the thread has to wait."""
Spans = list[tuple[int, int]]
"""Addresses and lengths of buffers."""

ptrace = libc.ptrace
ptrace.argtypes = (ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p)

# Ptrace requests, without the prefix PTRACE_.
CONT = 7
SINGLESTEP = 9
GETREGS = 12
SETREGS = 13
DETACH = 17
SYSCALL = 24

GETEVENTMSG = 0x4201
SEIZE = 0x4206
INTERRUPT = 0x4207

OPTIONS = 0x1F | 0x100000  # mark system call stops; follow fork, vfork, clone and exec; die with the tracer

# The results of ``ptrace_event``.
FORKED = 1
VFORKED = 2
CLONED = 3
EXECUTED = 4
INTERRUPTED = 128

ALL_CHILDREN = 0x40000000  # __WALL, an option of waitpid


# Results by which the kernel marks an interrupted call. Signal delivery restarts the call or turns them into EINTR.
RESTART = -512
RESTART_ALWAYS = -513
RESTART_UNLESS_HANDLED = -514
RESTART_BLOCK = -516

WOULD_BLOCK = (RESTART, RESTART_ALWAYS, RESTART_UNLESS_HANDLED, RESTART_BLOCK, -errno.EINTR)
PATH_MAX = 4096
IOV_MAX = 1024
_KERNEL_VERSION = tuple(int(part) for part in re.findall(r"\d+", os.uname().release))
DROPS_EARLY_ANSWERS = _KERNEL_VERSION < (6, 17)
"""See ``Thread.wait_until_asleep``."""
EXEC_PREFIX = "exec:"
"""How the name of a program from ``Node.exec`` begins. No other name contains a colon."""
_PIDFD_GETFD = x86_64.NUMBERS["pidfd_getfd"]


class _Signed(dict[int, int]):
    def __missing__(self, value: int) -> int:
        return ((value + 0x80000000) & 0xFFFFFFFF) - 0x80000000


signed = _Signed({small: small for small in range(1024)}).__getitem__
"""Decode a system call argument of type int, ignoring the register's upper half.

Small values are a fast dict lookup.
"""


def unsigned(value: int) -> int:
    """Decode a system call argument of type unsigned int."""
    return value & 0xFFFFFFFF


def ptrace_event(status: int) -> int:
    """The event in the wait status of a ptrace stop; 0 if the thread has stopped for a signal."""
    return status >> 16


def bit(number: int) -> int:
    """The bit that represents signal ``number`` in a signal mask."""
    return 1 << (number - 1)


class SignalState(NamedTuple):
    pending: int
    blocked: int
    ignored: int
    caught: int


class StateChange(NamedTuple):
    wait_option: int
    """The option with which a wait call asks for it: WUNTRACED for a stop, or WCONTINUED."""
    signal: int


class Process:
    """The state that a process's threads share. Creating one records its machine in ``Supervisor.owners``."""

    # CPython is slow to find the attributes of an object that has this many in a dictionary.
    __slots__ = ("__dict__", "__weakref__", "files", "from_hook", "machine", "parent", "pid", "threads")

    def __init__(self, pid: int, machine: Machine, parent: Process | None, program: str) -> None:
        self.pid = pid
        self.machine = machine
        self.listener: int
        """The seccomp descriptor on which its calls arrive. ``Supervisor.spawn`` sets it, and children inherit it."""
        if parent is not None:
            self.listener = parent.listener
        self.parent = parent
        self.program = program
        """Name of the node's program that this process is, or descends from."""
        self.is_launcher = parent is None
        """Until its first exec, a process that the tracer has forked has the tracer's code."""
        self.from_hook = program.startswith(EXEC_PREFIX)
        self.began_ns = machine.scheduler.now
        self.has_printed = False
        self.has_received = False
        """Whether it has read a message. Only ``activity.py`` sets this."""
        machine.supervisor.owners[pid] = machine
        self.threads: list[Thread] = []
        self.handle, self.memory = self._attach()
        self.files: dict[int, Description] = {}
        """The open descriptors that the process has used at least once."""
        self.found_files: dict[bytes, bytes] = {}
        """Absolute path -> the device and inode that the process has last found there; see ``file_status.py``."""
        self.last_files: list[int] = []
        """Duplicates of the process's descriptors, which the tracer holds open while the process exits."""
        self.futexes: dict[int, list[Thread]] = {}
        self.signal_files: list[Any] = []
        self.signals_sent = 0
        """The mask of all signals that the simulation has ever sent to the process."""
        self.timers: dict[int, Any] = {}
        """The timers of timer_create(2), by id."""
        self.interval_timers: dict[int, Any] = {}
        """The timers of setitimer(2), by kind."""
        self.aio_contexts: dict[int, Any] = {}
        self.stopped = False
        """Whether the process is stopped, by a fault or by SIGSTOP from another process of the node."""
        self.unreported: StateChange | None = None
        """The state change that the parent has not yet collected with wait."""
        self.nice: int = 0 if parent is None else parent.nice
        self.identity: Identity | None = None if parent is None else parent.identity
        """The simulated user, if the process has one; see ``user_calls.py``."""
        self.parent_death_signal = 0
        self.vfork_parent: Thread | None = None
        self.handlers: dict[int, Callable[..., Any]] = {} if parent is None else parent.handlers
        self.monitor: Thread | None = None
        """In a Go program: the runtime's sysmon thread; see ``go_runtime.py``."""
        self.poller: Thread | None = None
        self.late_threads: list[Thread] = []
        """In a Go program: the idle threads that do not run while ``poller`` waits; see ``go_idle_threads.py``."""
        self.shortcuts: dict[int, int] = {}
        """The tracer's copy of the nonzero entries in the process's table of shortcuts; see ``shortcuts.py``."""

    def _attach(self) -> tuple[int, int]:
        """Open the real process, and its memory."""
        return pidfd_open(self.pid), os.open(f"/proc/{self.pid}/mem", os.O_RDWR)

    def borrow(self, fd: int) -> int:
        """Duplicate one of the process's descriptors into the tracer. Returns a negative number if it is not open."""
        own_fd: int = libc.syscall(_PIDFD_GETFD, self.handle, signed(fd), 0)
        return own_fd

    @contextmanager
    def borrowed(self, fd: int) -> Iterator[int]:
        """``borrow`` for the length of a block. Raises OSError (EBADF)."""
        own_fd = self.borrow(fd)
        if own_fd < 0:
            raise OSError(errno.EBADF, "bad descriptor")
        try:
            yield own_fd
        finally:
            os.close(own_fd)

    def is_open(self, fd: int) -> bool:
        own_fd = self.borrow(fd)
        if own_fd < 0:
            return False
        os.close(own_fd)
        return True

    def forget_descriptors(self, fds: Iterable[int]) -> None:
        """Release the tracer's state for descriptors that the kernel closes."""
        for fd in fds:
            if description := self.files.pop(fd, None):
                description.release()
                self.set_shortcuts(fd, NO_SHORTCUTS)

    def set_shortcuts(self, fd: int, allowed: int) -> None:
        """Set the descriptor's byte in the process's table of shortcuts, and in the tracer's copy."""
        before = self.shortcuts.pop(fd, NO_SHORTCUTS)
        if allowed != before:
            os.pwrite(self.memory, bytes([allowed]), SHORTCUTS + fd)
        if allowed:
            self.shortcuts[fd] = allowed


class Thread:
    """A thread's scheduling state, and access to its memory and registers. Creating one adds it to its process."""

    __slots__ = (
        "alive", "calls", "connected", "coroutine", "deadline", "deadline_is_wall", "futex", "futex_address",
        "held", "is_delayed",
        "machine", "notification", "process", "registers", "retry_until", "sent_on", "short_sleeps", "signal",
        "signalled", "spin_address", "spin_length", "spin_traps", "spins", "syscall", "tid", "wait_count", "waits",
        "waker", "yield_streak",
    )  # fmt: skip

    def __init__(self, tid: int, process: Process) -> None:
        self.tid = tid
        self.process = process
        self.machine = process.machine
        self.registers = (ctypes.c_long * x86_64.REGISTER_COUNT)()
        self.coroutine: Waiting
        self.alive = True
        self.notification: int | None = None
        self.calls = self.spins = 0
        """``calls`` counts the thread's stops for the tracer. ``spins`` counts the consecutive stops in a spin loop."""
        self.spin_length = 0
        """The length, in instructions, of the loop in which the thread last spun."""
        self.spin_address = 0
        """One of that loop's least frequent instructions."""
        self.spin_traps: tuple[int, ...] = ()
        """The addresses of its hardware breakpoints; see ``spin_traps.py``."""
        self.syscall = -1
        """The number of the system call in progress."""
        self.signal = 0
        """The signal to deliver when the thread leaves its ptrace stop."""
        self.waits = False
        self.is_delayed = False
        """Whether it waits for the disk or because of a fault, and not by its own choice."""
        self.wait_count = 0
        """Counts the thread's waits, so that the timer of an earlier wait cannot end a later one."""
        self.deadline: int | None = None
        self.deadline_is_wall = False
        self.futex: tuple[dict[int, list[Thread]], int] | None = None
        """The futex queue in which the thread waits, as (table of queues, key)."""
        self.futex_address = 0
        """The address of its latest wait for a futex."""
        self.waker: Thread = self
        """The thread that last woke this one from a futex."""
        self.retry_until: int | None = None
        """Deadline of a call that the kernel restarts again and again."""
        self.signalled = False
        """A signal may be pending for the thread."""
        self.yield_streak = 0
        """How often the thread has yielded since it last really blocked."""
        self.short_sleeps = 0
        """How many short sleeps the thread has asked for in a row."""
        self.held = 0
        """The number of active faults that starve or stall the thread."""
        self.sent_on: Description | None = None
        self.connected: Description | None = None
        """The TCP sockets on which the thread has last tried to send, and to connect."""
        process.threads.append(self)

    # -- memory

    def read(self, address: int, size: int) -> bytes:
        """Raises OSError (EFAULT)."""
        try:
            return os.pread(self.process.memory, size, address)
        except OSError, OverflowError:
            raise OSError(errno.EFAULT, "bad address") from None

    def write(self, address: int, data: bytes) -> None:
        """Raises OSError (EFAULT)."""
        try:
            os.pwrite(self.process.memory, data, address)
        except OSError, OverflowError:
            raise OSError(errno.EFAULT, "bad address") from None

    def read_path(self, address: int) -> bytes:
        data = self.read(address, 256)  # enough for most paths
        if 0 not in data:
            data = self.read(address, PATH_MAX)
        return data.partition(b"\0")[0]

    def read_int(self, address: int) -> int:
        return int.from_bytes(self.read(address, 4), "little", signed=True)

    def write_int(self, address: int, value: int) -> None:
        self.write(address, (value & 0xFFFFFFFF).to_bytes(4, "little"))

    def read_ns(self, address: int, unit_ns: int = 1) -> int:
        """A timespec, or with a unit of 1000 a timeval. Raises OSError."""
        seconds, part = struct.unpack("qq", self.read(address, 16))
        if seconds < 0 or part < 0 or (unit_ns == 1 and part >= 10**9):
            raise OSError(errno.EINVAL, "invalid time")
        return int(seconds * 10**9 + part * unit_ns)

    def write_ns(self, address: int, time_ns: int, unit_ns: int = 1) -> None:
        seconds, part = divmod(max(0, time_ns), 10**9)
        self.write(address, struct.pack("qq", seconds, part // unit_ns))

    def read_spans(self, address: int, count: int) -> Spans:
        """An array of struct iovec. Raises OSError."""
        if not 0 <= count <= IOV_MAX:
            raise OSError(errno.EINVAL, "too many buffers")
        return list(struct.iter_unpack("qq", self.read(address, 16 * count))) if count else []

    def gather(self, spans: Spans) -> bytes:
        if len(spans) == 1:
            return self.read(*spans[0])
        return b"".join([self.read(address, size) for address, size in spans if size])

    def scatter(self, spans: Spans, data: bytes) -> int:
        """Fill the buffers with as much as fits; returns how much that was."""
        done = 0
        for address, size in spans:
            if part := data[done : done + size]:
                self.write(address, part)
                done += len(part)
        return done

    def install_fd(self, fd: int, close_on_exec: bool, replacing: int | None = None) -> int:
        """Install a copy of the tracer's ``fd`` in the process. Returns its number there, or a negative errno."""
        assert self.notification is not None
        return seccomp.add_descriptor(self.process.listener, self.notification, fd, close_on_exec, replacing)

    # -- execution

    def respond(self, result: int | None) -> None:
        """Answer the notification. With None the kernel executes the call."""
        answer = RESPONSE.pack(self.notification, result or 0, 0, CONTINUE if result is None else 0)
        self.notification = None
        fcntl.ioctl(self.process.listener, SEND, answer)

    def interrupt(self) -> None:
        """Make the thread enter a ptrace stop, and check for signals, when its call returns."""
        ptrace(INTERRUPT, self.tid, None, None)
        self.wait_until_asleep()

    def wait_until_asleep(self) -> None:
        """Wait until the thread sleeps again.

        A signal wakes it briefly, and kernels before 6.17 drop an answer sent then.
        """
        while DROPS_EARLY_ANSWERS and self.stat().thread_state == procfs.RUNNING:
            os.sched_yield()

    def execute_call(self) -> int:
        """Have the kernel execute the call now, and return its result. The thread is then in a ptrace stop.

        The call cannot block: it sees the pending interrupt, and returns one of ``WOULD_BLOCK`` instead."""
        return self.stop_with(None)

    def stop_with(self, result: int | None) -> int:
        """Answer the notification, and leave the thread in a ptrace stop. Returns the result of the call."""
        self.interrupt()
        self.respond(result)
        os.waitpid(self.tid, ALL_CHILDREN)
        self.load_registers()
        return int(self.registers[RESULT])

    def set_result(self, result: int) -> None:
        """Change the result of a call after ``execute_call``."""
        self.registers[RESULT] = result
        self.store_registers()

    def inject(self, wait: Callable[[Thread], int], calls: Iterable[tuple[Any, ...]]) -> list[int]:
        """Execute calls such as ``("close", 3)`` in a stopped thread, and return their results.

        The thread's next instruction is replaced by ``syscall`` and single-stepped for each call. Code and registers
        are restored afterwards. ``wait`` lets the thread run to its next ptrace stop.
        """
        self.load_registers()
        saved = self.registers[:]
        place = self.registers[INSTRUCTION]
        code = self.read(place, len(x86_64.SYSCALL))
        self.write(place, x86_64.SYSCALL)
        results: list[int] = []
        for name, *arguments in calls:
            self.registers[INSTRUCTION] = place
            self.registers[RESULT] = x86_64.NUMBERS[name]
            self.registers[CALL_NUMBER] = -1  # or the kernel might restart the program's own call
            for register, value in zip(ARGUMENTS, arguments, strict=False):
                self.registers[register] = results[0] if value is FIRST_RESULT else value
            self.store_registers()
            self._single_step(wait)
            self.load_registers()
            results.append(self.registers[RESULT])
        self.write(place, code)
        self.registers[:] = list(saved)
        self.store_registers()
        return results

    def _single_step(self, wait: Callable[[Thread], int]) -> None:
        """Execute one instruction. A signal that arrives first is kept for later delivery."""
        while True:
            ptrace(SINGLESTEP, self.tid, None, None)
            status = wait(self)
            if status >> 8 == signal.SIGTRAP:
                return
            self.signal = 0 if ptrace_event(status) else os.WSTOPSIG(status)

    def load_registers(self) -> None:
        ptrace(GETREGS, self.tid, None, ctypes.addressof(self.registers))

    def store_registers(self) -> None:
        ptrace(SETREGS, self.tid, None, ctypes.addressof(self.registers))

    def event_message(self) -> int:
        message = ctypes.c_ulong()
        ptrace(GETEVENTMSG, self.tid, None, ctypes.addressof(message))
        return message.value

    # -- what the kernel knows

    def proc_file(self, name: str) -> bytes:
        return procfs.read(self.process.pid, name, self.tid)

    def stat(self) -> procfs.Stat:
        return procfs.stat(self.process.pid, self.tid)

    def signal_state(self) -> SignalState:
        """Read ``SigPnd: 0000 ShdPnd: 0000 SigBlk: 0000 SigIgn: 1000 SigCgt: 0002`` from the status file."""
        _, _, masks = self.proc_file("status").partition(b"SigPnd:")
        for_thread, _, for_process, _, blocked, _, ignored, _, caught, _rest = masks.split(maxsplit=9)
        pending = int(for_thread, 16) | int(for_process, 16)
        return SignalState(pending, int(blocked, 16), int(ignored, 16), int(caught, 16))


FIRST_RESULT = sentinel("FIRST_RESULT")
"""A placeholder argument for ``Thread.inject``, which replaces it by the result of the first injected call."""
