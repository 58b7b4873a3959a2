"""Reads at an explicit offset. The kernel executes them without the tracer, except in a replay for `torture explain`.

There they take no virtual time and are not logged either, so the replay stays exact.
"""

from collections.abc import Iterable
from contextlib import suppress

from harness.backends.virtual.calls.table import ABSENT, CONDITIONS, PASSED, Handler
from harness.backends.virtual.kernel import seccomp
from harness.backends.virtual.kernel.descriptors import total
from harness.backends.virtual.kernel.tracee import Thread, signed
from harness.backends.virtual.kernel.x86_64 import NAMES, NUMBERS


def _read_at(thread: Thread, fd: int, _address: int, size: int, offset: int, *_: int) -> None:
    if thread.machine.observer is not None:
        with suppress(OSError):  # the kernel reports it
            thread.machine.observer.reads_at(thread, signed(fd), offset, size)


def _read_vector_at(thread: Thread, fd: int, vector: int, count: int, offset: int, *_: int) -> None:
    with suppress(OSError):
        _read_at(thread, fd, vector, total(thread.read_spans(vector, signed(count))), offset)


HANDLERS: dict[int, Handler] = {NUMBERS["pread64"]: _read_at, NUMBERS["preadv"]: _read_vector_at}


def filter_for(other_calls: Iterable[int]) -> bytes:
    """The usual filter, but it also intercepts these reads and the calls with the given numbers."""
    intercepted = {NAMES[number] for number in (*HANDLERS, *other_calls)}
    return seccomp.build_filter(PASSED - intercepted, ABSENT, CONDITIONS)
