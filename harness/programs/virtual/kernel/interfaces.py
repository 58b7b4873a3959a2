"""What the kernel, the system calls and the devices ask of the packages above them, which they may not import."""

from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Any, Protocol

from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.clock import ClockPages
from harness.programs.virtual.kernel.descriptors import Description
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.tracee import Process, Thread, Waiting
from harness.programs.virtual.questions import PythonModule


class RunnerInterface(Protocol):
    """Implemented and documented in ``tracer/thread_runner.py``."""

    def forget_clock(self) -> None: ...

    def await_repeated_call(self, thread: Thread) -> None: ...

    def until_stop(self, thread: Thread) -> int: ...


class SupervisorInterface(Protocol):
    """The life cycle of processes, and what all machines share. Implemented and documented in ``tracer/supervisor.py``."""

    scheduler: Scheduler
    log: CallLog
    pages: ClockPages
    real_start_ns: int
    proc_device: int
    opened: set[bytes]
    owners: dict[int, Machine]
    compile_python: Callable[[PythonModule], bytes]

    @property
    def runner(self) -> RunnerInterface: ...

    @property
    def print_call(self) -> Callable[[Thread, tuple[int, ...], Any], None] | None: ...

    def spawn(self, machine: Machine, program: str, fork: Callable[[int], int]) -> Process | None: ...

    def execute(self, thread: Thread) -> bool: ...

    def end_thread(self, thread: Thread) -> None: ...

    def before_exit(self, thread: Thread) -> None: ...

    def reap(self, process: Process) -> None: ...

    def kill(self, process: Process) -> None: ...

    def open_files(self, machine: Machine) -> Iterator[Description]: ...

    def opens_java_code(self, thread: Thread, path: bytes) -> None: ...


class InterleavingInterface(Protocol):
    """Implemented and documented in ``tracer/interleaving.py``."""

    def at_line(self, thread: Thread, site: str, key: Hashable, rearm: Callable[[], None]) -> Waiting: ...

    def at_call(
        self, thread: Thread, number: int, first_argument: int, *, returns: bool, result: int = 0
    ) -> Waiting: ...


class ObserverInterface(Protocol):
    """Implemented and documented in ``observing/observer.py``. ``sock`` and ``sender`` are TCP sockets."""

    def starts(self) -> None: ...

    def ended(self, code: int) -> None: ...

    def printed(self, thread: Thread, data: bytes) -> None: ...

    def call_returns(self, thread: Thread, arguments: Sequence[int], result: object) -> None: ...

    def read_at_fails(self, thread: Thread, fd: int) -> None: ...

    def reads_at(self, thread: Thread, fd: int, offset: int, asked: int) -> None: ...

    def sent(self, thread: Thread | None, sock: Any, data: bytes) -> None: ...

    def received(self, sender: Any, size: int) -> None: ...

    def sent_datagram(self, thread: Thread, target: Machine, data: bytes) -> int: ...

    def add(self, observation: Any, thread: Thread | None) -> None: ...

    def read_datagram(self, thread: Thread, number: int) -> None: ...

    def arrived(self, number: int) -> None: ...
