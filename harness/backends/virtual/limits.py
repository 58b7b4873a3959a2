"""Ends a run in which a node uses more memory or disk than it has, before the host suffers.

The checks only read, so they do not change a run. They happen as virtual seconds pass, when a process ends, and at the
watchdog's ticks, since a thread can fill memory without a system call.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.backends.virtual.machine import Machine

CHECK_EVERY_NS = 10**9
_KILOBYTES = re.compile(rb"^[RP]ss_?(Anon|Shmem):\s*(\d+)", re.MULTILINE)


class LimitExceeded(Exception):
    """A node has exceeded a limit. Only the user can decide whether the limit is too low or the program uses too much."""


def limit_message(machine: str, what: str, size: int) -> str:
    return (
        f"{machine} has used up its {size >> 20:,} MB of {what}, which is a limit of the simulation. The run has no verdict. "
        f"If the system needs more, raise `{what}_mb` in its class, or `virtual.{what}_mb` in a stored plan."
    )


def check_limits(machine: Machine) -> None:
    """Raises LimitExceeded."""
    if (disk := machine.disk) is None or not machine.processes:
        return
    size, on_disk = machine.virtual.memory_mb << 20, disk.space.occupied()
    if disk.mappings.copies and on_disk > disk.space.size and on_disk - disk.space.reclaimable(set) > disk.space.size:
        # The node has filled the disk through a mapping; Linux would send SIGBUS.
        raise LimitExceeded(limit_message(machine.name, "disk", disk.space.size))
    # The first sum is cheap, but counts a page for each process that shares it.
    if all(_memory(machine, file, on_disk) > size for file in ("status", "smaps_rollup")):
        raise LimitExceeded(limit_message(machine.name, "memory", size))


def _memory(machine: Machine, file: str, on_disk: int) -> int:
    """Private and shared memory that has been touched. The kernel counts mapped files of the disk as shared memory too."""
    used = {b"Anon": 0, b"Shmem": 0}
    for process in machine.processes:
        for kind, kilobytes in _KILOBYTES.findall(process.threads[0].proc_file(file)) if process.threads else ():
            used[kind] += int(kilobytes) << 10
    return used[b"Anon"] + max(0, used[b"Shmem"] - on_disk)
