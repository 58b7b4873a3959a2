"""Atomic and durable writes, kinds of disks and directories, and the directory of the user's caches."""

import errno
import os
import re
import tempfile
from collections.abc import Collection
from functools import lru_cache
from pathlib import Path

lazy import psutil

LEAST_FREE_BYTES = 256 << 10
"""With less space than this, a disk counts as full."""
_NETWORK_FILE_SYSTEM = re.compile(
    r"nfs4?|cifs|smb\w*|9p|virtiofs|vboxsf|ceph|afs|lustre|gpfs|beegfs|gfs2|ocfs2"
    r"|fuse\.(sshfs|glusterfs|ceph-fuse|s3fs|gcsfuse|rclone|juicefs|grpcfuse)"
)
_UNFINISHED_WRITE = re.compile(r".+\.\d+\.tmp")
_SHARED = ("/tmp", "/var/tmp", "/home", "/opt", "/srv", "/mnt", "/usr/local", "/usr/src")


def names_in(directory: Path | str) -> list[str]:
    """Sorted, and empty if the directory cannot be listed. It is several times faster than ``Path.glob``."""
    try:
        return sorted(os.listdir(directory))  # noqa: PTH208
    except OSError:
        return []


def write_atomically(path: Path, data: bytes, *, sync: bool = False) -> None:
    """Replace a file so that readers see the old or the new content.

    This holds even if several processes write it or one is killed. With ``sync`` it holds after a power cut too.
    """
    scratch = path.with_name(f"{path.name}.{os.getpid()}.tmp")
    try:
        scratch.unlink(missing_ok=True)  # a link of that name must not be followed
        scratch.write_bytes(data)
        if sync:
            sync_path(scratch)
        scratch.replace(path)
        if sync:
            sync_path(path.parent)
    except BaseException:
        scratch.unlink(missing_ok=True)
        raise


def remove_unfinished_writes(directory: Path) -> None:
    """Remove what ``write_atomically`` has left in killed processes. No process may be writing there."""
    if directory.is_symlink():
        return
    for path in directory.glob("*.tmp"):
        if _UNFINISHED_WRITE.fullmatch(path.name):
            path.unlink(missing_ok=True)


def sync_path(path: Path) -> None:
    """Make a file's content or a directory's names durable, if it exists and its file system can. Raises OSError."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    except FileNotFoundError, PermissionError:
        return
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP, errno.EROFS):
            raise
    finally:
        os.close(descriptor)


def sync_tree(top: Path, skipped: Collection[str] = ()) -> None:
    """Make a directory durable, with all below it except the directories called ``skipped``. Raises OSError."""
    for parent, directories, names in os.walk(top):
        directories[:] = [name for name in directories if name not in skipped]
        for file in (Path(parent, name) for name in names):
            if not file.is_symlink() and file.is_file():
                sync_path(file)
        sync_path(Path(parent))
    sync_path(top.parent)


def is_on_network(directory: Path) -> bool:
    """Whether the directory is on a file system that other machines may share."""
    resolved = directory.resolve()
    mounts = [mount for mount in psutil.disk_partitions(all=True) if resolved.is_relative_to(mount.mountpoint)]
    innermost = max(reversed(mounts), key=lambda mount: len(mount.mountpoint), default=None)
    return innermost is not None and bool(_NETWORK_FILE_SYSTEM.fullmatch(innermost.fstype))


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
    return directory in _with_parents(os.path.expanduser("~"), tempfile.gettempdir(), *_SHARED)  # noqa: PTH111


@lru_cache(maxsize=4)
def _with_parents(*directories: str) -> frozenset[Path]:
    return frozenset(one for path in map(Path, directories) for one in (path, *path.parents))


def cache_directory(name: str) -> Path:
    # Unlike Path.expanduser, this does not raise for a user without a home directory.
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "paxos-torture", name)  # noqa: PTH111
