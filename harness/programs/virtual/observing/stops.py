"""Stops at the observations whose stacks are wanted, and lets the harness read them (``../stacks/``).

The tracer must not start a tool: a new process or thread here would shift the process ids of the nodes.

Only a JVM can read its own stacks. It prints them when it gets SIGQUIT, which changes the run. So a replay ends with
its first stop in a JVM, and with the other stops of the same moment.
"""

import signal
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

from harness.programs.virtual.calls.signals import send_signal
from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.thread_state import states_of
from harness.programs.virtual.kernel.tracee import Process, Thread, bit
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import PROCESS_ENDED
from harness.programs.virtual.questions import ProcessState, Stop, ThreadState
from harness.programs.virtual.runtimes.java_agent import is_java_launcher

DUMP_NS = 10**9
DUMP_STEP_NS = 100_000
MAX_DUMP_BYTES = 1 << 24
_END_OF_DUMP = b"JNI global ref"
_WRITE = NUMBERS["write"]
_STANDARD_OUTPUT = 1


@dataclass
class _Dump:
    stop: Stop
    process: Process
    threads: list[Thread]
    text: bytearray = field(default_factory=bytearray)
    is_complete: bool = False


class Stops:
    def __init__(self, wanted: Collection[int], scheduler: Scheduler, calls: CallLog) -> None:
        self.ask_harness: Callable[[Stop], None] = lambda stop: None
        self._wanted = frozenset(wanted)
        self._scheduler = scheduler
        self._calls = calls
        self._dumps: list[_Dump] = []
        self._held: dict[Thread, int] = {}
        """The threads that must stay in their call until a dump is complete -> their count of calls."""

    def at(self, number: int, threads: Sequence[Thread], *, is_whole_node: bool = False) -> None:
        """The observation with this number has just been made."""
        if number not in self._wanted:
            return
        stop = Stop(number, self._calls.count + len(self._calls.rows), (), is_whole_node)
        jvms = [process for process in dict.fromkeys(thread.process for thread in threads) if is_java_launcher(process)]
        for process in jvms:
            self._begin_dump(_Dump(stop, process, [thread for thread in threads if thread.process is process]))
        if not jvms:
            self.ask_harness(stop._replace(processes=states_of(threads)))
        if number == max(self._wanted) and not self._dumps:
            self.end_replay()

    def _begin_dump(self, dump: _Dump) -> None:
        thread = dump.threads[0]
        self._dumps.append(dump)
        self._scheduler.events.append((thread.machine.number, PROCESS_ENDED))  # so that ``finish_dumps`` comes next
        if not dump.stop.is_whole_node:
            self._held[thread] = thread.calls
            thread.held += 1
            thread.machine.holds.changed()
        if thread.signal_state().caught & bit(signal.SIGQUIT):  # not with -Xrs
            send_signal(dump.process, signal.SIGQUIT)

    def call_returns(self, thread: Thread, arguments: Sequence[int]) -> None:
        """Collect the dumps from the JVMs' calls, because their output may be redirected."""
        for dump in self._dumps:
            is_printing = thread.syscall == _WRITE and arguments[0] == _STANDARD_OUTPUT
            if is_printing and thread.process is dump.process and len(dump.text) < MAX_DUMP_BYTES:
                data = thread.read(arguments[1], arguments[2])
                dump.text += data
                dump.is_complete |= _END_OF_DUMP in data

    def finish_dumps(self) -> None:
        """If a dump has begun: run on without the harness, whose next fault could kill the JVM, and end the replay."""
        if not self._dumps:
            return
        scheduler = self._scheduler
        scheduler.watched = frozenset()
        deadline_ns = scheduler.now + DUMP_NS
        while scheduler.now < deadline_ns and not all(dump.is_complete for dump in self._dumps):
            scheduler.events.clear()
            scheduler.run(scheduler.now + DUMP_STEP_NS)
        for dump in self._dumps:
            unmoved = [thread for thread in dump.threads if self._held.get(thread, thread.calls) == thread.calls]
            threads = tuple(ThreadState(thread.tid, ()) for thread in unmoved)
            text = dump.text.decode(errors="replace") if dump.is_complete else ""
            self.ask_harness(dump.stop._replace(processes=(ProcessState(dump.process.pid, threads, text),)))
        self.end_replay()

    def end_replay(self) -> None:
        self._calls.flush()
        self.ask_harness(Stop(0, 0, (), ends_replay=True))
