"""Atomic writes, full disks, and the directory of the user's caches."""

import os
import tempfile
from pathlib import Path

LEAST_FREE_BYTES = 256 << 10
"""With less space than this, a disk counts as full."""
_SHARED = ("/tmp", "/var/tmp", "/home", "/opt", "/srv", "/mnt", "/usr/local", "/usr/src")


def write_atomically(path: Path, data: bytes) -> None:
    """Replace a file so that readers see the old or the new content.

    This holds even if several processes write it or one is killed.
    """
    scratch = path.with_name(f"{path.name}.{os.getpid()}.tmp")
    try:
        scratch.write_bytes(data)
        scratch.replace(path)
    finally:
        scratch.unlink(missing_ok=True)


def is_disk_full(directory: Path) -> bool:
    """False if the file system does not say."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return False
    free_blocks = disk.f_bfree if os.geteuid() == 0 else disk.f_bavail  # root may use the reserved blocks
    return disk.f_blocks > 0 and free_blocks * disk.f_frsize < LEAST_FREE_BYTES


def is_shared_directory(directory: Path) -> bool:
    """Whether it holds unrelated things, as a home directory, /tmp and /usr/local do."""
    shared = [Path(os.path.expanduser("~")), Path(tempfile.gettempdir()), *map(Path, _SHARED)]  # noqa: PTH111
    return any(other.is_relative_to(directory) for other in shared)


def cache_directory(name: str) -> Path:
    # Unlike Path.expanduser, this does not raise for a user without a home directory.
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "paxos-torture", name)  # noqa: PTH111
