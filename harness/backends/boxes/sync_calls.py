"""Forwards sync(2) and syncfs(2) to a node's disk with a seccomp filter, because the kernel does not send them to FUSE.

A thread of the node's init answers them with an ioctl that the disk understands. The host's disks are not synced.
"""

import ctypes
import errno
import fcntl
import os
import platform
import queue
import struct
import threading
from contextlib import suppress
from pathlib import Path

from harness.backends.boxes.disk.protocol import SYNC_ALL

_CALLS = {"x86_64": (0xC000003E, 317, 162, 306), "aarch64": (0xC00000B7, 277, 81, 267)}
"""Machine -> its audit architecture, and the numbers of seccomp, sync and syncfs."""
_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06

_ALLOW = 0x7FFF0000
_NOTIFY = 0x7FC00000
_SET_FILTER = 1
_NO_MITIGATIONS = 4
_NEW_LISTENER = 8
_ONLY_KILL_INTERRUPTS = 32

_RECEIVE = 0xC0502100
_SEND = 0xC0182101
_CONTINUE = 1

_NOTIFICATION = struct.Struct("=QIIiIQ6Q")
"""id, pid, flags, system call, architecture, instruction pointer, arguments"""
_RESPONSE = struct.Struct("=QqiI")
"""id, result, negated errno, flags"""
_libc = ctypes.CDLL(None, use_errno=True)


def forward_syncs(folder: Path) -> None:
    """Make sync(2) and syncfs(2) sync the disk at ``folder``, in this thread and its descendants. Raises OSError."""
    disk = os.open(folder, os.O_RDONLY)
    listeners: queue.SimpleQueue[int] = queue.SimpleQueue()
    # Started before the filter exists, so that the thread's own syncfs is not intercepted.
    threading.Thread(target=lambda: _serve(listeners.get(), disk), daemon=True).start()
    listeners.put(intercept_syncs())


def intercept_syncs() -> int:
    """Install the filter; returns the descriptor on which the calls arrive. Raises OSError."""
    if platform.machine() not in _CALLS:
        raise OSError(errno.ENOSYS, f"the system calls of {platform.machine()} are not known")
    architecture, seccomp, sync, syncfs = _CALLS[platform.machine()]
    steps = [
        (_LOAD, 0, 0, 4),
        (_JUMP_IF_EQUAL, 0, 3, architecture),
        (_LOAD, 0, 0, 0),
        (_JUMP_IF_EQUAL, 2, 0, sync),
        (_JUMP_IF_EQUAL, 1, 0, syncfs),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _NOTIFY),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    for since_linux_5_19 in (_ONLY_KILL_INTERRUPTS, 0):
        listener: int = _libc.syscall(seccomp, _SET_FILTER, _NO_MITIGATIONS | _NEW_LISTENER | since_linux_5_19, program)
        if listener >= 0:
            return listener
    raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")


def _serve(listener: int, disk: int) -> None:
    sync = _CALLS[platform.machine()][2]
    while True:
        with suppress(FileNotFoundError, InterruptedError):  # the caller was killed, or the call is restarted
            received = fcntl.ioctl(listener, _RECEIVE, bytes(_NOTIFICATION.size))
            id_, pid, _, call, _, _, fd, *_ = _NOTIFICATION.unpack(received)
            if call == sync:
                sync_disk(disk)
                response = _RESPONSE.pack(id_, 0, 0, 0)  # sync(2) reports no errors
            elif _is_elsewhere(pid, fd & 0xFFFFFFFF, disk):
                response = _RESPONSE.pack(id_, 0, 0, _CONTINUE)
            else:
                response = _RESPONSE.pack(id_, 0, -sync_disk(disk), 0)
            fcntl.ioctl(listener, _SEND, response)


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
    False if unknown: an extra sync is harmless."""
    try:
        return Path(f"/proc/{pid}/fd/{fd}").stat().st_dev != os.fstat(disk).st_dev
    except OSError:
        return False
