"""Deterministic device numbers. The real numbers depend on what else the host has mounted."""

import os
from contextlib import suppress

lazy from harness.programs.virtual.kernel.machine import Machine

PRIVATE = (b"/run", b"/tmp", b"/var", b"/dev/shm")
_HOME = os.fsencode(os.path.realpath(os.environ.get("HOME") or "/"))
CHANGING = (*PRIVATE, b"/dev", b"/proc", b"/sys", *([_HOME] if _HOME != b"/" else []))
"""Directories whose content may differ between runs.

All others hold only host files, whose stat results are constant.
"""
_FIRST_MINOR = 0x8000


def stable_device(machine: Machine, device: int, path: bytes) -> int:
    """The device number that the node's programs see instead of ``device``.

    ``path``: a file on it, as the tracer sees it.
    """
    if device not in machine.file_metadata.devices:
        may_differ = machine.image or _real_path(path, device).startswith(CHANGING)
        # File systems without a disk have major 0, and their minor numbers follow the order of mounting.
        needs_number = may_differ and not os.major(device) and device != os.stat("/").st_dev  # noqa: PTH116
        renumbered = sum(real != shown for real, shown in machine.file_metadata.devices.items())
        machine.file_metadata.devices[device] = os.makedev(0, _FIRST_MINOR + renumbered) if needs_number else device
    return machine.file_metadata.devices[device]


def _real_path(path: bytes, device: int) -> bytes:
    """The resolved path, as the node sees it.

    For a link, that is the link or its target, whichever is on the device.
    """
    for flags in (os.O_PATH, os.O_PATH | os.O_NOFOLLOW):
        with suppress(OSError):
            fd = os.open(path, flags)
            its_device = os.fstat(fd).st_dev
            real = os.readlink(b"/proc/self/fd/%d" % fd)  # noqa: PTH115
            os.close(fd)
            if its_device == device:
                return real
    return b"/proc"  # such as /proc/thread-self, which the tracer cannot follow
