"""The system calls for namespaces and mounts, with errors that say what has failed.

An unprivileged process can create all of these namespaces from inside a *user* namespace, where it counts as root.
"""

import ctypes
import os
import signal
import struct
from enum import IntFlag
from pathlib import Path

from harness.backends.isolation.subordinate_ids import map_subordinate_ids

_libc = ctypes.CDLL(None, use_errno=True)
_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_PR_CAPBSET_DROP = 24
_PR_SET_CHILD_SUBREAPER = 36
_PR_SET_SECUREBITS = 28
_NO_SETUID_FIXUP = 4
_PR_CAP_AMBIENT = 47
_PR_CAP_AMBIENT_RAISE = 2
_CAPABILITY_VERSION = 0x20080522
_MNT_DETACH = 2
_SYS_MOUNT_SETATTR = 442
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000

_MOUNT_ATTR_RDONLY = 1
_MOUNT_ATTR_NODEV = 4
_INHERITABLE = 2
"""The index of that set in the result of capget(2)."""
_SHARED_CAPABILITIES = (
    1,  # CAP_DAC_OVERRIDE
    3,  # CAP_FOWNER
    10,  # CAP_NET_BIND_SERVICE
)
"""The capabilities that all users of an image keep."""
_HOST_CAPABILITIES = (
    2,  # CAP_DAC_READ_SEARCH
    16,  # CAP_SYS_MODULE
    17,  # CAP_SYS_RAWIO
    19,  # CAP_SYS_PTRACE, for /proc/PID/root of a client
    21,  # CAP_SYS_ADMIN
    22,  # CAP_SYS_BOOT
    25,  # CAP_SYS_TIME
    27,  # CAP_MKNOD
)
"""The capabilities that reach the host."""


class Space(IntFlag):
    """The kinds of namespace (CLONE_NEW…)."""

    MOUNTS = 0x00020000
    HOST_NAME = 0x04000000
    IPC = 0x08000000
    USERS = 0x10000000
    PROCESSES = 0x20000000
    NETWORK = 0x40000000


class Mount(IntFlag):
    """Options of ``mount`` (MS_…)."""

    NO_SUID = 2
    NO_DEVICES = 4
    NO_EXEC = 8
    BIND = 4096
    RECURSIVE = 16384
    PRIVATE = 1 << 18
    STRICT_ACCESS_TIMES = 1 << 24


def unshare(spaces: Space) -> None:
    """Move this process into new namespaces. A new pid namespace applies only to later children. Raises OSError."""
    _check(_libc.unshare(int(spaces)), f"cannot create a namespace for {_names(spaces)}")


def enter(fd: int, space: Space) -> None:
    """Enter the namespace that ``fd``, an open /proc/PID/ns/… file, refers to. Raises OSError."""
    _check(_libc.setns(fd, int(space)), f"cannot enter the namespace for {_names(space)}")


def mount(source: str, target: Path, kind: str = "", flags: int = 0, options: str = "") -> None:
    """Call mount(2) with the file system type ``kind``. Raises OSError."""
    result = _libc.mount(os.fsencode(source), os.fsencode(target), kind.encode(), flags, options.encode() or None)
    _check(result, f"mount {kind or source} on {target}")


def unmount(target: Path) -> None:
    """Detach the mount even if it is busy. Raises OSError."""
    _check(_libc.umount2(os.fsencode(target), _MNT_DETACH), f"unmount {target}")


def set_read_only(target: Path, on: bool, recursive: bool = False) -> None:
    """Change the mount at ``target``, in this mount namespace only. Needs Linux 5.12. Raises OSError."""
    result = _set_attribute(target, _MOUNT_ATTR_RDONLY, on, recursive)
    _check(result, f"make {target} {'read-only' if on else 'writable'}")


def allow_devices(target: Path, on: bool) -> None:
    """Choose whether devices can be opened through the mount at ``target`` and those below it. Raises OSError."""
    _check(
        _set_attribute(target, _MOUNT_ATTR_NODEV, not on, recursive=True), f"change the access to devices at {target}"
    )


def _set_attribute(target: Path, attribute: int, on: bool, recursive: bool) -> int:
    to_set, to_clear = (attribute, 0) if on else (0, attribute)
    change = struct.pack("=2Q16x", to_set, to_clear)  # struct mount_attr
    flags = _AT_RECURSIVE if recursive else 0
    return int(
        _libc.syscall(_SYS_MOUNT_SETATTR, _AT_FDCWD, os.fsencode(target), flags, change, ctypes.c_size_t(len(change)))
    )


def drop_host_capabilities() -> None:
    """Prevent programs that this process runs from undoing its mounts or reaching the host's devices and clock."""
    for capability in _HOST_CAPABILITIES:
        _check(_libc.prctl(_PR_CAPBSET_DROP, ctypes.c_ulong(capability)), "drop a capability")


def keep_file_access() -> None:
    """Let this process's programs use all files after they have switched users.

    An unpacked image has no owners, so they could otherwise not write to their own directories. Raises OSError.
    """
    header = struct.pack("Ii", _CAPABILITY_VERSION, 0)
    sets = (ctypes.c_uint32 * 6)()  # effective, permitted and inheritable, in two halves
    _check(_libc.capget(header, sets), "read the capabilities")
    sets[_INHERITABLE] = sum(1 << capability for capability in _SHARED_CAPABILITIES)
    _check(_libc.capset(header, sets), "set the inheritable capabilities")
    for capability in _SHARED_CAPABILITIES:
        arguments = map(ctypes.c_ulong, (_PR_CAP_AMBIENT_RAISE, capability, 0, 0))
        _check(_libc.prctl(_PR_CAP_AMBIENT, *arguments), "raise an ambient capability")
    _check(_libc.prctl(_PR_SET_SECUREBITS, ctypes.c_ulong(_NO_SETUID_FIXUP)), "keep capabilities")


def adopt_orphans() -> None:
    """Make this process the parent of its orphaned descendants. Raises OSError."""
    _check(_libc.prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)), "become a subreaper")


def die_with_parent() -> None:
    """Have this process killed when its parent thread exits.

    The caller must then check that the parent is still alive.
    """
    _check(_libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL), "set the parent-death signal")


def set_process_name(name: str) -> None:
    """Set the name that ``ps`` and ``top`` show (at most 15 bytes)."""
    _libc.prctl(_PR_SET_NAME, name.encode()[:15])


def unshare_all(subordinate_ids: bool = False) -> None:
    """Move this process and its future children into new namespaces of every kind, with private mounts.

    For root this works even where user namespaces are forbidden. Raises OSError.
    """
    try:
        enter_user_namespace(subordinate_ids)
    except OSError:
        if os.getuid():
            raise
    unshare(Space.MOUNTS | Space.PROCESSES | Space.IPC | Space.HOST_NAME | Space.NETWORK)
    mount("none", Path("/"), flags=Mount.RECURSIVE | Mount.PRIVATE)


def enter_user_namespace(subordinate_ids: bool = False) -> None:
    """Enter a new user namespace as its root. On the host, the process keeps its user id.

    If the caller is root, all users keep their ids. Otherwise only the caller is mapped and, with ``subordinate_ids``,
    any further ids that the machine grants it. Raises OSError.
    """
    ready, signal_ready = os.pipe()
    mapper = os.fork()  # only a process outside the namespace can map several users
    if mapper == 0:
        os.close(signal_ready)
        os._exit(_write_maps(os.getppid(), subordinate_ids) if os.read(ready, 1) else 1)
    try:
        unshare(Space.USERS)
        os.write(signal_ready, b"x")
    finally:
        os.close(ready)
        os.close(signal_ready)
        _, status = os.waitpid(mapper, 0)
    if status:
        code = os.waitstatus_to_exitcode(status)
        raise OSError(code, f"{os.strerror(code)}: cannot set the uid map of the user namespace")


def become_user(user: int, group: int) -> None:
    """Switch from root of a user namespace to an ordinary user, for programs that refuse to run as root.

    Raises OSError.
    """
    unshare(Space.USERS)
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{user} 0 1")
    Path("/proc/self/gid_map").write_text(f"{group} 0 1")


def _names(spaces: Space) -> str:
    return ", ".join((space.name or "").lower().replace("_", " ") for space in spaces)


def _identity_map(existing: str) -> str:
    rows = [line.split() for line in existing.splitlines()]
    return "\n".join(f"{inside} {inside} {count}" for inside, _, count in rows)


def _write_maps(pid: int, subordinate_ids: bool) -> int:
    """Return 0, or the error number."""
    try:
        for kind, own_id in (("uid", os.getuid()), ("gid", os.getgid())):
            file = Path(f"/proc/{pid}/{kind}_map")
            if os.getuid() == 0:
                file.write_text(_identity_map(Path(f"/proc/self/{kind}_map").read_text()))
            elif not (subordinate_ids and map_subordinate_ids(pid, kind, own_id)):
                Path(f"/proc/{pid}/setgroups").write_text("deny")
                file.write_text(f"0 {own_id} 1")
    except OSError as error:
        return error.errno or 1
    return 0


def _check(result: int, what: str) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")
