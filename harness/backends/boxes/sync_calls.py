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
from typing import NamedTuple

from harness.backends.boxes.disk.protocol import SYNC_ALL


class _Numbers(NamedTuple):
    """A processor's AUDIT_ARCH constant, and its numbers for three system calls."""

    architecture: int
    seccomp: int
    sync: int
    syncfs: int


_NUMBERS = {
    "x86_64": _Numbers(architecture=0xC000003E, seccomp=317, sync=162, syncfs=306),
    "aarch64": _Numbers(architecture=0xC00000B7, seccomp=277, sync=81, syncfs=267),
}

# BPF operations, from linux/filter.h.
_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06

# The rest is from linux/seccomp.h. The offsets are those in ``struct seccomp_data``.
_CALL_OFFSET = 0
_ARCHITECTURE_OFFSET = 4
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
    if platform.machine() not in _NUMBERS:
        raise OSError(errno.ENOSYS, f"the system calls of {platform.machine()} are not known")
    numbers = _NUMBERS[platform.machine()]
    instructions = [
        _instruction(_LOAD, _ARCHITECTURE_OFFSET),
        _instruction(_JUMP_IF_EQUAL, numbers.architecture, skip_if_false=3),  # to _ALLOW
        _instruction(_LOAD, _CALL_OFFSET),
        _instruction(_JUMP_IF_EQUAL, numbers.sync, skip_if_true=2),  # to _NOTIFY
        _instruction(_JUMP_IF_EQUAL, numbers.syncfs, skip_if_true=1),  # to _NOTIFY
        _instruction(_RETURN, _ALLOW),
        _instruction(_RETURN, _NOTIFY),
    ]
    code = ctypes.create_string_buffer(b"".join(instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    required = _NO_MITIGATIONS | _NEW_LISTENER
    for flags in (required | _ONLY_KILL_INTERRUPTS, required):  # the first needs Linux 5.19
        listener: int = _libc.syscall(numbers.seccomp, _SET_FILTER, flags, program)
        if listener >= 0:
            return listener
    raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")


def _instruction(operation: int, operand: int, skip_if_true: int = 0, skip_if_false: int = 0) -> bytes:
    return struct.pack("=HBBI", operation, skip_if_true, skip_if_false, operand)


def _response(id_: int, error: int = 0, flags: int = 0) -> bytes:
    return _RESPONSE.pack(id_, 0, -error, flags)


def _serve(listener: int, disk: int) -> None:
    sync = _NUMBERS[platform.machine()].sync
    while True:
        with suppress(FileNotFoundError, InterruptedError):  # the caller was killed, or the call is restarted
            received = fcntl.ioctl(listener, _RECEIVE, bytes(_NOTIFICATION.size))
            id_, pid, _, call, _, _, fd, *_ = _NOTIFICATION.unpack(received)
            if call == sync:
                sync_disk(disk)
                response = _response(id_)  # sync(2) reports no errors
            elif _is_elsewhere(pid, fd & 0xFFFFFFFF, disk):
                response = _response(id_, flags=_CONTINUE)  # the kernel runs the call as usual
            else:
                response = _response(id_, error=sync_disk(disk))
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

    False if unknown: an extra sync is harmless.
    """
    try:
        return Path(f"/proc/{pid}/fd/{fd}").stat().st_dev != os.fstat(disk).st_dev
    except OSError:
        return False
