"""Recognizes signals that neither the plan nor the programs have sent, such as those of the out-of-memory killer.

Every signal within the simulation passes through the tracer, and has a sender in the tracer's pid namespace. Any other
makes the run depend on real time, so the run is void.
"""

import ctypes
import signal
import struct
from collections.abc import Iterable

from harness.errors import Disturbed
from harness.host import procfs
from harness.programs.virtual.kernel.tracee import Process, Thread, bit, ptrace

_GETSIGINFO = 0x4202
_INFO = struct.Struct("8xi4xi108x")
"""siginfo_t: the code, and the sender's process id. That is 0 if the sender is outside the receiver's namespace."""
_SENT_BY_A_PROCESS = (0, -6)  # SI_USER and SI_TKILL
_STOP_REQUESTS = (signal.SIGINT, signal.SIGTERM)


def killed(process: Process) -> Disturbed:
    return Disturbed(f"a process of {process.machine.name} was killed from outside, perhaps for lack of memory")


def _signalled(process: Process, number: int) -> Disturbed:
    name = signal.Signals(number).name if number in set(signal.Signals) else f"signal {number}"
    return Disturbed(f"a process of {process.machine.name} received {name} from outside")


def check_alive(processes: Iterable[Process]) -> None:
    """Raises Disturbed if one of these processes has died without the tracer's doing."""
    for process in processes:
        if process.threads and _is_killed(process.threads[0]):
            raise killed(process)


def _is_killed(thread: Thread) -> bool:
    try:
        is_dying = thread.signal_state().pending & bit(signal.SIGKILL)
        return bool(is_dying) or thread.stat().thread_state == procfs.GONE
    except FileNotFoundError, ProcessLookupError:
        return True


def signal_info(thread: Thread) -> bytes:
    """The siginfo_t of the signal for which the thread has stopped."""
    info = ctypes.create_string_buffer(_INFO.size)
    if ptrace(_GETSIGINFO, thread.tid, None, info) < 0:
        raise killed(thread.process)
    return info.raw


def check_delivered(thread: Thread, number: int) -> None:
    """Raises Disturbed if the signal for which the thread has stopped comes from outside."""
    code, sender = _INFO.unpack(signal_info(thread))
    if code in _SENT_BY_A_PROCESS and not sender:
        raise _signalled(thread.process, number)


def check_awaited(thread: Thread, pending: int) -> None:
    """Like ``check_delivered``, for the mask of signals that the thread is about to take with sigwait or signalfd."""
    for number in _STOP_REQUESTS:
        if pending & ~thread.process.signals_sent & bit(number):
            raise _signalled(thread.process, number)
