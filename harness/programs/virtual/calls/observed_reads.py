"""Reads at an explicit offset. The kernel executes them without the tracer, unless the run has to see them.

A replay for `torture explain` has to, and so does a run that may aim a fault at a read. They take no virtual time and
are not logged there either, so seeing them does not change the run.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

from harness.programs.virtual.calls.table import ABSENT, CONDITIONS, PASSED, Handler
from harness.programs.virtual.kernel import seccomp
from harness.programs.virtual.kernel.descriptors import Result, total
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.x86_64 import NAMES, NUMBERS


def _read_at(thread: Thread, fd: int, _address: int, size: int, offset: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is not None and disk.steps.are_followed:
        # ``describe`` would keep the file open in the tracer, which can change the run.
        inode = disk.mirror.inode_at(b"/proc/%d/fd/%d" % (thread.tid, signed(fd)))
        with _observing_failure(thread, fd):
            held = disk.announce_read(inode, offset, size)
        if held:
            return _await_held(thread, fd, disk.run_held(thread, held, lambda _: _observe(thread, fd, size, offset)))
    _observe(thread, fd, size, offset)
    return None


def _await_held(thread: Thread, fd: int, read: Waiting) -> Waiting:
    with _observing_failure(thread, fd):
        return (yield from read)


@contextmanager
def _observing_failure(thread: Thread, fd: int) -> Iterator[None]:
    try:
        yield
    except OSError:
        if thread.machine.observer is not None:
            thread.machine.observer.read_at_fails(thread, signed(fd))
        raise


def _observe(thread: Thread, fd: int, size: int, offset: int) -> None:
    if thread.machine.observer is not None:
        with suppress(OSError):  # the kernel reports it
            thread.machine.observer.reads_at(thread, signed(fd), offset, size)


def _read_vector_at(thread: Thread, fd: int, vector: int, count: int, offset: int, *_: int) -> Result:
    try:
        size = total(thread.read_spans(vector, signed(count)))
    except OSError:  # the kernel reports it
        return None
    return _read_at(thread, fd, vector, size, offset)


HANDLERS: dict[int, Handler] = {NUMBERS["pread64"]: _read_at, NUMBERS["preadv"]: _read_vector_at}


def filter_for(other_calls: Iterable[int]) -> bytes:
    """The usual filter, but it also intercepts these reads and the calls with the given numbers."""
    intercepted = {NAMES[number] for number in (*HANDLERS, *other_calls)}
    return seccomp.build_filter(PASSED - intercepted, ABSENT, CONDITIONS)
