"""Makes the messages in a node's pipes and Unix sockets late, for a link fault with ``way = "within"``.

Linux delivers such a message before the write returns, and programs rely on that. So the data is never held back.
Instead the sending thread is, as a busy scheduler might do at any moment. No message can be lost, torn or misordered.

A thread is held just before its write, unless it writes under a lock that it shares with other senders, as in the
queues of Python's ``multiprocessing``. Nobody could overtake it there. Such a thread is held while that lock is free:

* When it wakes up. A Queue has a feeder thread for each sender, which wakes up when it has a message.
* If it writes to several queues, also right after it has released the lock, so between the messages of a broadcast.

A partition between processes holds the same threads at the same places, until it ends.

The first write to a pipe shows its lock: the semaphore that is taken at that moment, and that the thread releases next.
"""

import os
import socket
import stat
import struct
from collections import defaultdict
from dataclasses import dataclass, field

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.kernel.descriptors import Description
from harness.programs.virtual.kernel.semaphores import announce_releases, is_taken, named_semaphores
from harness.programs.virtual.kernel.streams import KernelSocket, Stream, kernel_option
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.tracer.late_threads import draw_delay_ns
from harness.programs.virtual.tracer.pipe_traffic import PipeTraffic

_SENDS = frozenset(NUMBERS[name] for name in ("write", "writev", "sendto", "sendmsg"))
_READS = frozenset(NUMBERS[name] for name in ("read", "readv"))
_FUTEX = NUMBERS["futex"]
_CREDENTIALS = struct.Struct("iII")


@dataclass
class _Sender:
    locks: dict[Description, int] = field(default_factory=dict)
    """The pipes to which the thread writes under a lock -> that lock's address."""
    unlocked: set[Description] = field(default_factory=set)
    """Its other pipes."""
    new_pipe: Description | None = None
    candidates: list[int] = field(default_factory=list)
    """The semaphores that were taken when it first wrote to ``new_pipe``."""
    may_wake_late: bool = True
    """Only one wake-up between two messages may be late. Otherwise a thread with a timer would hardly run."""


class LateSenders:
    """The runner calls it only while a fault is on the link from the thread's node to itself, or may come later."""

    def __init__(self) -> None:
        self._senders: defaultdict[Thread, _Sender] = defaultdict(_Sender)
        self._pipes = PipeTraffic()

    def before_call(self, thread: Thread, first_argument: int, second_argument: int) -> Waiting:
        sender = self._senders[thread]
        if thread.syscall == _FUTEX:
            if signed(second_argument) == futexes.WAKE:
                _learn_lock(sender, released=first_argument)
            return
        if thread.syscall in _READS:
            self._pipes.note_read(thread, signed(first_argument))
        pipe = _pipe_to_other_agent(thread, signed(first_argument)) if thread.syscall in _SENDS else None
        if sender.new_pipe is not None and sender.new_pipe is not pipe:
            sender.unlocked.add(sender.new_pipe)
            sender.new_pipe = None
        if pipe is None:
            return
        sender.may_wake_late = True
        if pipe is not sender.new_pipe and pipe not in sender.locks and pipe not in sender.unlocked:
            _watch_for_lock(thread, sender, pipe)
        self._pipes.note_pipe(thread, signed(first_argument), pipe)
        if pipe in sender.unlocked:
            yield from thread.machine.scheduler.delay(thread, draw_delay_ns(thread, self._pipes.readers_of([pipe])))
            yield from self._pipes.wait_while_cut(thread, [pipe], is_feeder=False)
        self._pipes.note_write(thread, pipe)

    def after_call(self, thread: Thread, arguments: tuple[int, ...], result: int | None, has_waited: bool) -> Waiting:
        """``result`` is None if the kernel has yet to execute the call."""
        sender = self._senders[thread]
        wakes_up = has_waited and sender.may_wake_late and _ends_idle_wait(thread, sender, arguments)
        if not (wakes_up or _is_inside_broadcast(thread, sender, arguments)):
            return
        if sender.new_pipe is not None or any(is_taken(thread, lock) for lock in sender.locks.values()):
            return
        if wakes_up:
            sender.may_wake_late = False
        if not (sender.locks or named_semaphores(thread)):
            return
        pipes, is_feeder = list(sender.locks), _is_feeder(thread, sender)
        delay_ns = draw_delay_ns(thread, self._pipes.readers_of(pipes))
        is_held = delay_ns or self._pipes.cut_of(thread, pipes, is_feeder=is_feeder)
        if is_held and result is None and thread.notification is not None:
            thread.execute_call()  # later, another reader may have taken what it has waited for
        yield from thread.machine.scheduler.delay(thread, delay_ns)
        yield from self._pipes.wait_while_cut(thread, pipes, is_feeder=is_feeder)


def _watch_for_lock(thread: Thread, sender: _Sender, pipe: Description) -> None:
    sender.candidates = [address for address in named_semaphores(thread) if is_taken(thread, address)]
    for address in sender.candidates:
        announce_releases(thread, address)
    if sender.candidates:
        sender.new_pipe = pipe
    else:
        sender.unlocked.add(pipe)


def _learn_lock(sender: _Sender, released: int) -> None:
    if sender.new_pipe is not None and released in sender.candidates:
        sender.locks[sender.new_pipe] = released
        sender.new_pipe = None


def _ends_idle_wait(thread: Thread, sender: _Sender, arguments: tuple[int, ...]) -> bool:
    """Waits for a mutex or for Python's interpreter lock do not count: the process's other threads would wait too."""
    if thread.syscall != _FUTEX:
        return bool(sender.locks)
    _, operation, _, timeout = arguments
    waits_for_work = operation & futexes.COMMAND_MASK == futexes.WAIT_BITSET and not timeout
    may_be_new_feeder = thread.tid != thread.process.pid and not sender.unlocked
    return waits_for_work and (bool(sender.locks) or may_be_new_feeder)


def _is_inside_broadcast(thread: Thread, sender: _Sender, arguments: tuple[int, ...]) -> bool:
    address, operation, _, _ = arguments
    is_release = thread.syscall == _FUTEX and signed(operation) == futexes.WAKE
    return is_release and not _is_feeder(thread, sender) and address in sender.locks.values()


def _is_feeder(thread: Thread, sender: _Sender) -> bool:
    return len(sender.locks) == 1 and thread.tid != thread.process.pid


def _pipe_to_other_agent(thread: Thread, fd: int) -> Description | None:
    """The pipe or Unix socket behind the descriptor, unless it can lead only to the thread itself."""
    process = thread.process
    processes = thread.machine.processes
    has_siblings = len(process.threads) > 1
    is_alone = len(processes) == 1 and not has_siblings
    if is_alone or process.from_hook or not (fd in process.files or process.is_open(fd)):
        return None
    description = describe(thread, fd)
    if type(description) not in (Stream, KernelSocket):
        return None
    with process.borrowed(fd) as own_fd:
        if not description.is_socket:
            return description if stat.S_ISFIFO(os.fstat(own_fd).st_mode) else None
        creator, _, _ = _CREDENTIALS.unpack(kernel_option(own_fd, socket.SO_PEERCRED, _CREDENTIALS.size))
    has_children = any(other.parent is process for other in processes)
    return description if creator != process.pid or has_children or has_siblings else None
