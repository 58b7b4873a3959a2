"""Forwards sync(2) and syncfs(2) to a node's disk with a seccomp filter, because the kernel does not send them to FUSE.

A thread of the node's init answers them with an ioctl that the disk understands. The host's disks are not synced.

The same filter shows when a program sends SIGKILL or SIGTERM. An exit status does not say who sent the signal, and a
process can have only one such filter.
"""

import ctypes
import errno
import fcntl
import os
import queue
import signal
import threading
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path

from harness.programs.boxes.disk.protocol import SYNC_ALL
from harness.programs.boxes.intercepted_calls import Call, Rule, answer, intercept

_SIGNAL_ARGUMENTS = {"kill": 1, "tgkill": 2}
_libc = ctypes.CDLL(None, use_errno=True)


def forward_syncs(folder: Path, on_first_kill: Callable[[], None] = lambda: None, others: Sequence[Rule] = ()) -> None:
    """Make sync(2) and syncfs(2) sync the disk at ``folder``, in this thread and its descendants. Raises OSError.

    The filter also gets the rules in ``others``.
    """
    disk = os.open(folder, os.O_RDONLY)
    note_kill = cache(on_first_kill)

    def sync(_: Call) -> int:
        sync_disk(disk)
        return 0  # sync(2) reports no errors

    def sync_file_system(call: Call) -> int | None:
        return None if _is_elsewhere(call.tid, call.arguments[0] & 0xFFFFFFFF, disk) else -sync_disk(disk)

    kills = [
        Rule(call, lambda _: note_kill(), only_if={argument: number})
        for call, argument in _SIGNAL_ARGUMENTS.items()
        for number in (signal.SIGKILL, signal.SIGTERM)
    ]
    handle_in_thread([Rule("sync", sync), Rule("syncfs", sync_file_system), *kills, *others])


def handle_in_thread(rules: Sequence[Rule]) -> None:
    """Raises OSError."""
    listeners: queue.SimpleQueue[int] = queue.SimpleQueue()

    def serve() -> None:
        listener = listeners.get()
        while True:
            answer(listener, rules)

    # Started before the filter exists, so that the thread's own syncfs is not intercepted.
    threading.Thread(target=serve, daemon=True).start()
    listeners.put(intercept(rules))


def kill_behind_filter(pid: int) -> None:
    """Send SIGKILL as kill(2) does, from a process that has called ``forward_syncs``. Errors are ignored.

    ``os.kill`` keeps Python's global lock, so the thread that must allow the call would never run.
    """
    _libc.kill(pid, signal.SIGKILL)


def intercept_syncs() -> int:
    """Install a filter, to see whether this machine allows it; returns its descriptor. Raises OSError."""
    return intercept([Rule("sync", lambda _: None)])


def sync_disk(disk: int) -> int:
    """Sync the whole simulated disk that contains the descriptor ``disk``. Returns the error number, or 0."""
    _libc.syncfs(disk)  # writes back shared mappings
    try:
        fcntl.ioctl(disk, SYNC_ALL)
    except OSError as error:
        return error.errno or errno.EIO
    return 0


def _is_elsewhere(pid: int, fd: int, disk: int) -> bool:
    """Whether the process's ``fd`` is on another file system than ``disk``.

    False if unknown: an extra sync is harmless.
    """
    try:
        return Path(f"/proc/{pid}/fd/{fd}").stat().st_dev != os.fstat(disk).st_dev
    except OSError:
        return False
