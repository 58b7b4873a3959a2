"""Builds the private view of the file system that one node sees. This needs only a user and a mount namespace.

    mount_scratch(scratch)                                  once for each run
    make_private(scratch / "n1", [folder], boot_id, True)   at each start, in a new mount namespace

* ``PRIVATE`` directories show the host's content, but what the node writes there stays in its scratch directory.
* What the node wrote to the ``VOLATILE`` directories is lost when ``boot_id`` changes, as after a reboot.
* With ``isolated``, as in every run, the home directory is private too, the rest is read-only,
  and ``/dev`` has no disks.

Each directory gets an overlay. The kernel refuses an overlay over a directory with inherited mounts below it, so such a
directory is rebuilt entry by entry. What cannot be overlaid at all (a network mount, for example) becomes read-only. No
failure ever leaves a host directory writable.
"""

import errno
import hashlib
import os
import re
import shutil
import stat
import uuid
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from harness.backends.isolation.namespaces import Mount, mount, set_read_only

PRIVATE = ("/tmp", "/var", "/var/tmp", "/run", "/dev/shm")
"""/var/tmp has its own overlay, because overlayfs cannot copy up a root-owned directory for an ordinary user."""
SCRATCH_OPTIONS = "mode=755,size=25%"
VOLATILE = ("/run", "/dev/shm")
MOUNT_POINT = "mount-point"
"""Next to the changes to a private directory, this file holds the directory's path."""
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
DEVICE_LINKS = {"fd": "/proc/self/fd", "ptmx": "pts/ptmx"} | {
    name: f"/proc/self/fd/{fd}" for fd, name in enumerate(("stdin", "stdout", "stderr"))
}
KERNEL_SETTINGS = ("/proc/sys", "/proc/sysrq-trigger", "/proc/irq", "/proc/bus", "/proc/fs", "/proc/acpi")
NEVER_EXAMINED = ("fuse", "nfs", "cifs", "smb", "ceph", "9p", "autofs", "nsfs", "proc", "sysfs", "cgroup", "rpc_pipefs")
"""Prefixes of file system types on which even a stat may block, or which cannot be overlaid."""
COPY_BYTES_MAX = 256 << 10
"""When a directory is rebuilt entry by entry, larger files are mounted read-only instead of being copied."""
ENTRIES_MAX = 300
"""A subdirectory with mounts below it and more entries than this (Docker's layers) is made read-only.

This keeps starts fast.
"""


def mount_scratch(directory: Path) -> None:
    """Mount the memory file system that holds what the nodes of one run write to private directories.

    Raises OSError.
    """
    mount("scratch", directory, "tmpfs", Mount.NO_SUID | Mount.NO_DEVICES, SCRATCH_OPTIONS)


def boot_id(seed: int, node: str, boot: int) -> str:
    """Return a deterministic boot id in the kernel's format."""
    return str(uuid.UUID(bytes=hashlib.sha256(f"{seed}/{node}/{boot}".encode()).digest()[:16], version=4))


def make_private(scratch: Path, shared: Sequence[Path], boot: str, isolated: bool) -> None:
    """Build a node's file system in the caller's mount namespace, which must not be shared. Raises OSError.

    ``scratch``: the node's directory, directly below the one given to ``mount_scratch``; the same at each start.
    ``shared``: resolved directories that stay writable without an overlay, such as the data folder. They are never
    accessed here, so they may be on a blocked disk. ``boot``: the node's boot id. Mount ``/proc`` before this call, and
    change directory after it.
    """
    volatile = volatile_directory(scratch, boot)
    mounts = {path: kind for path, kind in _mounts().items() if not _within(path, [scratch.parent, *shared])}
    with ExitStack() as stack:

        def pin(path: Path) -> Path:
            return stack.enter_context(pinned(path))

        # The mounts below hide these paths, so pin them all first.
        directories = {path: pin(path) for path in _private_directories(isolated)}
        sources = {path: pin(path) for path in shared}
        persistent = pin(scratch)
        until_reboot = pin(volatile)
        if isolated:
            protect_host()
            set_read_only(scratch.parent, False)
            make_devices(persistent / "dev")
            bind(persistent / "dev", Path("/dev"))
        for path, source in directories.items():
            is_volatile = any(path == Path(name).resolve() for name in VOLATILE)
            private = _PrivateMounts(until_reboot if is_volatile else persistent, mounts, [scratch.parent, *shared])
            private.cover_directory(path, source, required=path != _home())
        for path, source in sources.items():
            bind(source, path)
            if isolated:
                set_read_only(path, False)
        set_boot_id(until_reboot, boot)


def set_boot_id(volatile: Path, boot: str) -> None:
    if BOOT_ID.exists():
        (volatile / "boot_id").write_text(boot + "\n")
        bind(volatile / "boot_id", BOOT_ID)


def volatile_directory(scratch: Path, boot: str) -> Path:
    """Return the directory for files that last until the next boot, and remove those of earlier boots."""
    volatile = scratch / f"boot-{boot}"
    for earlier in set(scratch.glob("boot-*")) - {volatile}:
        shutil.rmtree(earlier)
    volatile.mkdir(parents=True, exist_ok=True)
    return volatile


def _home() -> Path | None:
    home = Path(os.environ.get("HOME") or "/").resolve()
    return None if str(home) in ("/", *PRIVATE) else home


def _private_directories(isolated: bool) -> list[Path]:
    """Return the private directories, parents first."""
    directories = {Path(name).resolve() for name in PRIVATE}
    home = _home()
    if isolated and home is not None and not _within(home, list(directories)):
        directories.add(home)
    # Path.is_dir would raise without permission.
    return sorted(path for path in directories if os.path.isdir(path))  # noqa: PTH112


def protect_host() -> None:
    """Make everything in the caller's mount namespace read-only, except the processes in /proc."""
    set_read_only(Path("/"), True, recursive=True)
    set_read_only(Path("/proc"), False)
    for path in map(Path, KERNEL_SETTINGS):
        if path.exists():
            bind_read_only(path, path)


def make_devices(devices: Path) -> None:
    """Fill a directory with the harmless entries of /dev."""
    if not devices.exists():
        for name in ("shm", "pts"):
            (devices / name).mkdir(parents=True)
        for name, target in DEVICE_LINKS.items():
            (devices / name).symlink_to(target)
    for name in DEVICES:
        if Path("/dev", name).exists():
            (devices / name).touch()
            bind(Path("/dev", name), devices / name)
    mount("devpts", devices / "pts", "devpts", options="newinstance,ptmxmode=666")


class _PrivateMounts:
    """Mounts private directories over the host's.

    ``source`` is a host path from ``pinned``; the node sees it at ``path``.
    """

    def __init__(self, scratch: Path, mounts: dict[Path, str], left_out: list[Path]) -> None:
        self._scratch = scratch
        self._mounts = mounts
        self._left_out = left_out

    def cover_directory(self, path: Path, source: Path, required: bool = False) -> None:
        """Make a directory private, or else read-only.

        With ``required``, raise OSError instead of making it read-only.
        """
        below = [other for other in self._mounts if path in other.parents]
        own = self._scratch / hashlib.sha256(os.fsencode(path)).hexdigest()[:16]
        own.mkdir(exist_ok=True)
        (own / MOUNT_POINT).write_bytes(os.fsencode(path))
        try:
            overlay(path, source, own)
        except OSError as error:
            entries = _entries(source) if below else None
            if entries is not None and (required or len(entries) <= ENTRIES_MAX):
                self._rebuild(path, source, own / "rebuilt", entries)
            elif required:
                raise OSError(error.errno, f"{path} cannot be made private: {error.strerror}") from error
            else:
                bind_read_only(source, path)
            return
        for other in below:  # an overlay hides the mounts below it, so cover the outermost ones in turn
            if not any(outer in other.parents for outer in below):
                self._cover_entry(other, source / other.relative_to(path))

    def _cover_entry(self, path: Path, host_path: Path) -> None:
        with ExitStack() as stack:
            try:
                source = stack.enter_context(pinned(host_path))
            except FileNotFoundError, PermissionError:
                return  # the entry has been removed, or the node would have no access to it anyway
            with suppress(FileNotFoundError):  # if it is removed now, the node sees an empty entry
                if self._mounts.get(path, "").startswith(NEVER_EXAMINED) or not source.is_dir():
                    bind_read_only(source, path)
                else:
                    self.cover_directory(path, source)

    def _rebuild(self, path: Path, source: Path, rebuilt: Path, entries: list[os.DirEntry[str]]) -> None:
        """Replace the directory with a private one that has a copy or a mount of each entry.

        Sockets and pipes are left out.
        """
        first_time = _make_like(rebuilt, source)
        bind(rebuilt, path)
        for entry in entries:
            target = path / entry.name
            if entry.is_dir(follow_symlinks=False):
                if first_time:
                    target.mkdir()
                if target.is_dir() and not target.is_symlink() and target not in self._left_out:
                    self._cover_entry(target, source / entry.name)
            elif entry.is_symlink() or entry.is_file():
                with suppress(FileNotFoundError):  # removed meanwhile
                    self._rebuild_file(target, source / entry.name, first_time)

    def _rebuild_file(self, target: Path, source: Path, first_time: bool) -> None:
        """Copy a small file, and mount any other. After a restart, keep whatever the node has made of it."""
        if target not in self._mounts and (source.is_symlink() or _can_be_copied(source)):
            if first_time:
                shutil.copy(source, target, follow_symlinks=False)
            return
        if first_time:
            target.touch()
        if target.is_file() and not target.is_symlink():
            self._cover_entry(target, source)


def overlay(path: Path, source: Path, own: Path) -> None:
    """Overlay ``source`` at ``path``. Use ``pinned`` paths, since commas and colons would break the mount options."""
    _make_like(own / "written", source)
    (own / "work").mkdir(exist_ok=True)
    options = f"lowerdir={source},upperdir={own / 'written'},workdir={own / 'work'},userxattr"
    # Exact access times show which files a node reads again; see stray_data.py.
    mount("scratch", path, "overlay", Mount.NO_SUID | Mount.NO_DEVICES | Mount.STRICT_ACCESS_TIMES, options)


def _make_like(directory: Path, model: Path) -> bool:
    """Create the directory with the model's mode and owner, unless it exists. Returns whether it is new."""
    if directory.exists():
        return False
    seen = model.stat()
    directory.mkdir(parents=True)
    directory.chmod(stat.S_IMODE(seen.st_mode))
    try:
        os.chown(directory, seen.st_uid, seen.st_gid)
    except OSError as error:
        if error.errno != errno.EINVAL:  # an ordinary user's namespace has no other users
            raise
    return True


def _entries(directory: Path) -> list[os.DirEntry[str]] | None:
    """Return None if the directory cannot be listed."""
    try:
        with os.scandir(directory) as entries:
            return sorted(entries, key=lambda entry: entry.name)
    except PermissionError:
        return None


def _can_be_copied(file: Path) -> bool:
    return file.stat().st_size <= COPY_BYTES_MAX and os.access(file, os.R_OK)


def bind(source: Path, target: Path) -> None:
    mount(str(source), target, flags=Mount.BIND | Mount.RECURSIVE)


def bind_read_only(source: Path, target: Path) -> None:
    bind(source, target)
    set_read_only(target, True, recursive=True)


@contextmanager
def pinned(path: Path) -> Iterator[Path]:
    """Yield a path to the same file that stays valid whatever is mounted over it later.

    The file system is not accessed.
    """
    fd = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        yield Path(f"/proc/self/fd/{fd}")
    finally:
        os.close(fd)


def _mounts() -> dict[Path, str]:
    """Mount point -> type of the file system that was mounted there last."""
    mounts = {}
    for line in Path("/proc/self/mountinfo").read_bytes().split(b"\n")[:-1]:
        # 36 35 98:0 / /my\040disk rw,noatime master:1 - ext4 /dev/sda1 rw
        about_mount, _, about_file_system = line.partition(b" - ")
        _id, _parent, _device, _root, escaped_point, *_ = about_mount.split(b" ")
        kind, *_ = about_file_system.split(b" ")
        point = re.sub(rb"\\([0-7]{3})", lambda octal: bytes([int(octal[1], 8)]), escaped_point)
        mounts[Path(os.fsdecode(point))] = kind.decode()
    return mounts


def _within(path: Path, directories: Sequence[Path]) -> bool:
    return any(path.is_relative_to(directory) for directory in directories)
