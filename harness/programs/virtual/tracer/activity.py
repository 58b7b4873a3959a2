"""Records the file of ``harness/record/activity.py``. It only looks at the tracer's state, so a run is the same without it."""

from pathlib import Path

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.kernel.descriptors import PlainFile, Result
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.streams import KernelSocket, Stream
from harness.programs.virtual.kernel.tracee import Process, Thread, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network.links import InetSocket
from harness.programs.virtual.tracer.late_threads import has_short_timeout, has_woken_receiver
from harness.record.activity import FILE, ROW, Act


def _numbers(names: str) -> frozenset[int]:
    return frozenset(NUMBERS[name] for name in names.split())


_WRITES = _numbers("write writev pwrite64 pwritev pwritev2 sendto sendmsg sendmmsg sendfile vmsplice")
_COPIES = _numbers("splice copy_file_range")
"""Their source is the first argument, and their target the third."""
_READS = _numbers("read readv recvfrom recvmsg recvmmsg")
_SYNCS = _numbers("fsync fdatasync sync syncfs msync")
_SLEEPS = _numbers("nanosleep clock_nanosleep")
_SELECTS = _numbers("select pselect6")
_EPOLL_WAITS = _numbers("epoll_wait epoll_pwait")
_FUTEX = NUMBERS["futex"]
_MAY_SLEEP = _SLEEPS | _SELECTS | {_FUTEX}
_WAKES = (futexes.WAKE, futexes.WAKE_BITSET, futexes.WAKE_OP)
_LOCAL_CHANNELS = (Stream, KernelSocket)
_WHOLE_PROCESS = 0
_MAX_UNWRITTEN_BYTES = 1 << 20
_pack = ROW.pack


class _State:
    """What is known about one process."""

    __slots__ = ("act", "is_active", "is_recorded", "node", "pid", "requests", "tid")

    def __init__(self, process: Process) -> None:
        self.is_recorded = process.machine.is_node and not process.from_hook
        self.node = process.machine.number
        self.pid = process.pid
        self.tid = _WHOLE_PROCESS
        self.act: Act | None = None
        """The thread and the act of its latest row."""
        self.is_active = False
        """Whether it has done something since its last rest."""
        self.requests = 0
        """Its asynchronous writes and syncs that are under way."""


class _States(dict[Process, _State]):
    def __missing__(self, process: Process) -> _State:
        state = self[process] = _State(process)
        return state


class ActivityRecorder:
    def __init__(self, directory: Path, scheduler: Scheduler) -> None:
        self._file = (directory / FILE).open("wb")
        self._rows = bytearray()
        self._scheduler = scheduler
        self._states = _States()
        self._followed: dict[Thread, Act] = {}
        """The threads that have printed or received -> what they did last."""
        self._selected: dict[Thread, int] = {}
        """The threads that are in ``select`` -> its number of descriptors."""
        self._active_nodes: set[int] = set()
        self._may_be_busy: set[Process] = set()
        """While no thread can run and no fault holds one, all other processes are at rest."""
        self.may_rest: dict[Process, None] = {}

    def printed(self, thread: Thread) -> None:
        if thread.machine.is_node:
            self._followed[thread] = Act.PRINT
            self._states[thread.process].act = None  # each line needs its row
            self.add(thread, Act.PRINT)

    def call_begins(self, thread: Thread, first_argument: int) -> None:
        if thread.syscall in _SELECTS:
            self._selected[thread] = first_argument
        elif thread.syscall in _SYNCS:
            self.add(thread, Act.SYNC)

    def call_returns(self, thread: Thread, first: int, second: int, third: int, result: Result) -> None:
        number = thread.syscall
        if type(result) is int and result <= 0:
            return
        if number in _WRITES:
            self._wrote(thread, signed(first))
        elif number in _READS:
            self._read(thread, signed(first))
        elif number in _COPIES:
            self._read(thread, signed(first))
            self._wrote(thread, signed(third))
        elif number == _FUTEX:
            if second & futexes.COMMAND_MASK in _WAKES and has_woken_receiver(thread):
                self.add(thread, Act.WAKE)
        elif number in _EPOLL_WAITS and thread.process.shortcuts:  # the read that follows may bypass the tracer
            self.received(thread)

    def stored(self, thread: Thread, *, syncs: bool) -> None:
        self.add(thread, Act.STORE)
        if syncs:
            self.add(thread, Act.SYNC)

    def request_begins(self, process: Process, *, stores: bool, syncs: bool) -> None:
        self._states[process].requests += 1
        self._may_be_busy.add(process)
        if stores:
            self._add_in_background(process, Act.STORE)
        if syncs:
            self._add_in_background(process, Act.SYNC)

    def request_ends(self, process: Process) -> None:
        state = self._states[process]
        state.requests -= 1
        if state.is_active:
            self.may_rest[process] = None

    def sent(self, thread: Thread) -> None:
        self.add(thread, Act.SEND)

    def _read(self, thread: Thread, fd: int) -> None:
        file = thread.process.files.get(fd)
        if isinstance(file, InetSocket) or type(file) in _LOCAL_CHANNELS:
            self.received(thread)

    def received(self, thread: Thread) -> None:
        """A write through a mapping makes no call, so each input may be followed by one."""
        self.add(thread, Act.RECEIVE)
        thread.process.has_received = True
        disk = thread.machine.disk
        if disk is not None and disk.mappings.copies:
            self._add_in_background(thread.process, Act.STORE)

    def _wrote(self, thread: Thread, fd: int) -> None:
        file = thread.process.files.get(fd)
        if isinstance(file, InetSocket):
            self.add(thread, Act.SEND)
        elif type(file) in _LOCAL_CHANNELS:
            self.add(thread, Act.PASS)
        elif isinstance(file, PlainFile) and file.log_tap is None:  # the disk reports the writes to its own files
            self.add(thread, Act.STORE)

    def waits(self, thread: Thread) -> None:
        if not thread.machine.is_node:
            return
        number = thread.syscall
        if thread.is_delayed or number in _WRITES:
            self._may_be_busy.add(thread.process)
            return
        self.may_rest[thread.process] = None
        if thread not in self._followed:
            return
        if thread.deadline is None:
            act = Act.WAIT
        else:
            act = Act.SLEEP if number in _MAY_SLEEP and self._sleeps(thread) else Act.TIMED_WAIT
        if act is not self._followed[thread] and (state := self._states[thread.process]).is_recorded:
            self._followed[thread] = act
            self._write(state, thread.tid, act)

    def _sleeps(self, thread: Thread) -> bool:
        if thread.syscall in _SELECTS:
            return not self._selected.get(thread)
        return thread.syscall != _FUTEX or has_short_timeout(thread)

    def cluster_waits(self) -> None:
        """No thread can run, so each that had something to read has been woken."""
        resting = []
        for process in self.may_rest:
            if (process in self._may_be_busy or process.machine.holds.active) and self._is_busy(process):
                continue
            resting.append(process)
            state = self._states[process]
            if state.is_active:
                state.is_active = False
                self._write(state, _WHOLE_PROCESS, Act.REST)
        self.may_rest.clear()
        for process in resting:
            machine = process.machine
            if machine.number not in self._active_nodes or not process.threads:
                continue
            if len(machine.processes) == 1 or not self._has_busy_process(machine):
                self._active_nodes.remove(machine.number)
                self._write(self._states[process], _WHOLE_PROCESS, Act.NODE_REST)

    def _has_busy_process(self, machine: Machine) -> bool:
        suspects = machine.processes if machine.holds.active else self._may_be_busy.intersection(machine.processes)
        return any(map(self._is_busy, suspects))

    def _is_busy(self, process: Process) -> bool:
        for thread in process.threads:
            if not thread.waits or thread.is_delayed or thread.syscall in _WRITES:
                return True
        if self._states[process].requests:
            return True
        self._may_be_busy.discard(process)
        return False

    def ended(self, process: Process, code: int) -> None:
        state = self._states[process]
        if state.is_recorded:
            self._write(state, _WHOLE_PROCESS, Act.CRASH if code else Act.EXIT)
        del self._states[process]
        self._may_be_busy.discard(process)

    def flush_if_due(self) -> None:
        if len(self._rows) > _MAX_UNWRITTEN_BYTES:
            self._file.write(self._rows.take_bytes())

    def close(self) -> None:
        self._file.write(self._rows)
        self._file.close()

    def add(self, thread: Thread, act: Act) -> None:
        """For anything but a wait."""
        state = self._states[thread.process]
        if (state.act is act and state.tid == thread.tid) or not state.is_recorded:
            return
        if thread in self._followed or act is Act.RECEIVE:
            self._followed[thread] = act
        state.is_active = True
        self._active_nodes.add(state.node)
        state.tid = tid = thread.tid  # ``_write``, inlined
        state.act = act
        self._rows += _pack(self._scheduler.now, state.node, state.pid, tid, act)

    def _add_in_background(self, process: Process, act: Act) -> None:
        """The checks then treat it like the work of a pool of threads, whose steps overlap."""
        state = self._states[process]
        if state.is_recorded:
            state.is_active = True
            self._active_nodes.add(state.node)
            self._write(state, -process.pid, act)

    def _write(self, state: _State, tid: int, act: Act) -> None:
        state.tid = tid
        state.act = act
        self._rows += _pack(self._scheduler.now, state.node, state.pid, tid, act)
