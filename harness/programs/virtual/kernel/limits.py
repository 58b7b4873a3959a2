"""Ends a run in which a node exceeds its memory or disk limit, before it exhausts the host's resources.

The checks have no side effects, so they do not change a run. They run once per virtual second, when a process exits,
and on the watchdog's real-time ticks, since a thread can fill memory without making a system call.
"""

from harness.backends.memory_limit import MEMORY_FILES, resident_bytes
from harness.programs.virtual.messages import LimitExceeded
lazy from harness.programs.virtual.kernel.machine import Machine

CHECK_EVERY_NS = 10**9


def limit_message(machine: str, what: str, size: int) -> str:
    return (
        f"{machine} has used up its {size >> 20:,} MB of {what}, which is a limit of the simulation. "
        f"If the system needs more, raise `{what}_mb` in its class, or `virtual.{what}_mb` in a stored plan."
    )


def check_limits(machine: Machine) -> None:
    """Raises LimitExceeded."""
    disk = machine.disk
    if disk is None or not machine.processes:
        return
    on_disk = disk.space.occupied()

    # A write call to a full disk gets ENOSPC. A write through a mapping cannot be refused; Linux would send SIGBUS.
    has_mapped_files = bool(disk.mappings.copies)
    if has_mapped_files and on_disk > disk.space.size:
        # Removed files are kept in case a power cut restores them. Do not count them, even if they are still open.
        removed = disk.space.reclaimable(still_open=lambda: ())
        if on_disk - removed > disk.space.size:
            raise LimitExceeded(limit_message(machine.name, "disk", disk.space.size))

    memory_limit = machine.virtual.memory_mb << 20
    if all(_memory(machine, file, on_disk) > memory_limit for file in MEMORY_FILES):
        raise LimitExceeded(limit_message(machine.name, "memory", memory_limit))


def memory_used(machine: Machine) -> int:
    """The resident memory of a node's processes in bytes, without their code and their mapped files."""
    return _memory(machine, "smaps_rollup", machine.disk.space.occupied() if machine.disk else 0)


def _memory(machine: Machine, file: str, on_disk: int) -> int:
    """Return the node's resident private and shared memory, less its disk usage, since mapped files count as shared."""
    reports = (process.threads[0].proc_file(file) for process in machine.processes if process.threads)
    return resident_bytes(reports, on_disk)
