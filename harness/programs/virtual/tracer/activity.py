"""Records the file of ``harness/record/activity.py``. It only looks at the tracer's state, so a run is the same without it."""

from collections import Counter
from itertools import starmap
from pathlib import Path

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.kernel.descriptors import PlainFile, Result
from harness.programs.virtual.kernel.machine import Machine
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
_WAITS = frozenset({Act.WAIT, Act.TIMED_WAIT, Act.SLEEP})
_LOCAL_CHANNELS = (Stream, KernelSocket)
_WHOLE_PROCESS = 0
_BUFFERED_ROWS = 200


class ActivityRecorder:
    def __init__(self, directory: Path) -> None:
        self._file = (directory / FILE).open("wb")
        self._rows: list[tuple[int, int, int, int, int]] = []
        self._last_rows: dict[Process, tuple[int, Act]] = {}
        self._followed: dict[Thread, Act] = {}
        """The threads that have printed or received -> what they did last."""
        self._selected: dict[Thread, int] = {}
        """The threads that are in ``select`` -> its number of descriptors."""
        self._requests: Counter[Process] = Counter()
        """The asynchronous writes and syncs that are under way."""
        self._active: set[Process] = set()
        self._active_nodes: set[Machine] = set()
        """These have done something since their last rest."""
        self.may_rest: dict[Process, None] = {}

    def printed(self, thread: Thread) -> None:
        if thread.machine.is_node:
            self._followed[thread] = Act.PRINT
            self._last_rows.pop(thread.process, None)  # each line needs its row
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
        self._requests[process] += 1
        if stores:
            self._add_in_background(process, Act.STORE)
        if syncs:
            self._add_in_background(process, Act.SYNC)

    def request_ends(self, process: Process) -> None:
        self._requests[process] -= 1
        if process in self._active:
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
        if not thread.machine.is_node or thread.is_delayed or thread.syscall in _WRITES:
            return
        self.may_rest[thread.process] = None
        previous = self._followed.get(thread)
        if previous is None:
            return
        act = Act.WAIT if thread.deadline is None else Act.TIMED_WAIT
        if thread.syscall in _MAY_SLEEP and thread.deadline is not None and self._sleeps(thread):
            act = Act.SLEEP
        if act is not previous:
            self.add(thread, act)

    def _sleeps(self, thread: Thread) -> bool:
        if thread.syscall in _SELECTS:
            return not self._selected.get(thread)
        return thread.syscall != _FUTEX or has_short_timeout(thread)

    def cluster_waits(self) -> None:
        """No thread can run, so each that had something to read has been woken."""
        resting = [process for process in self.may_rest if self._is_at_rest(process)]
        self.may_rest.clear()
        for process in resting:
            if process in self._active:
                self._active.remove(process)
                self._write(process, _WHOLE_PROCESS, Act.REST)
        for process in resting:
            machine = process.machine
            if machine not in self._active_nodes or not process.threads:
                continue
            if len(machine.processes) == 1 or all(map(self._is_at_rest, machine.processes)):
                self._active_nodes.remove(machine)
                self._write(process, _WHOLE_PROCESS, Act.NODE_REST)

    def ended(self, process: Process, code: int) -> None:
        if process.machine.is_node and not process.from_hook:
            self._write(process, _WHOLE_PROCESS, Act.CRASH if code else Act.EXIT)
        self._active.discard(process)
        self._last_rows.pop(process, None)

    def close(self) -> None:
        self._flush()
        self._file.close()

    def add(self, thread: Thread, act: Act) -> None:
        process = thread.process
        if not thread.machine.is_node or self._last_rows.get(process) == (thread.tid, act) or process.from_hook:
            return
        if thread in self._followed or act is Act.RECEIVE:
            self._followed[thread] = act
        if act not in _WAITS:
            self._active.add(process)
            self._active_nodes.add(thread.machine)
        self._write(process, thread.tid, act)

    def _add_in_background(self, process: Process, act: Act) -> None:
        """The checks then treat it like the work of a pool of threads, whose steps overlap."""
        if process.machine.is_node and not process.from_hook:
            self._active.add(process)
            self._active_nodes.add(process.machine)
            self._write(process, -process.pid, act)

    def _is_at_rest(self, process: Process) -> bool:
        for thread in process.threads:
            if not thread.waits or thread.is_delayed or thread.syscall in _WRITES:
                return False
        return not self._requests.get(process)

    def _write(self, process: Process, tid: int, act: Act) -> None:
        machine = process.machine
        self._last_rows[process] = (tid, act)
        self._rows.append((machine.scheduler.now, machine.number, process.pid, tid, act))
        if len(self._rows) > _BUFFERED_ROWS:
            self._flush()

    def _flush(self) -> None:
        self._file.write(b"".join(starmap(ROW.pack, self._rows)))
        self._rows.clear()
