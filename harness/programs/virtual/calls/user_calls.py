"""The system calls for users and owners, in images that start as root.

An ordinary user's namespace has one user, so the kernel would refuse chown and setuid. The tracer simulates them
instead, as fakeroot does, and for root too, so that a run is the same for everyone. Permissions between users are not
enforced. A file whose owner has not been set appears to belong to the process that looks at it.
"""

import errno
import os
import struct
from collections.abc import Callable
from functools import partial

from harness.programs.virtual.calls.paths import AT_CWD, AT_EMPTY_PATH, AT_NO_FOLLOW, resolved_path
from harness.programs.virtual.calls.table import ABSENT, CONDITIONS, PASSED, Handler
from harness.programs.virtual.kernel import seccomp
from harness.programs.virtual.kernel.identity import Identity, Ids, Owner, require_among, updated
from harness.programs.virtual.kernel.tracee import Thread, signed, unsigned
from harness.programs.virtual.kernel.x86_64 import NUMBERS

GROUPS_MAX = 65_536
_CAP_SETGID = 1 << 6


def _identity(thread: Thread) -> Identity:
    assert thread.process.identity is not None
    return thread.process.identity


def _set_users(change: Callable[..., Ids], thread: Thread, *arguments: int) -> int:
    identity = _identity(thread)
    users = change(identity.users, identity.privileged, *map(unsigned, arguments))
    thread.process.identity = identity._replace(users=users)
    return 0


def _set_groups(change: Callable[..., Ids], thread: Thread, *arguments: int) -> int:
    identity = _identity(thread)
    groups = change(identity.groups, identity.privileged, *map(unsigned, arguments))
    thread.process.identity = identity._replace(groups=groups)
    return 0


def _write_ids(thread: Thread, ids: Ids, addresses: tuple[int, ...]) -> int:
    for value, address in zip(ids, addresses, strict=False):
        thread.write_int(address, value)
    return 0


def _set_supplementary(thread: Thread, size: int, address: int, *_: int) -> int:
    identity = _identity(thread)
    count = signed(size)
    if not identity.privileged:
        return -errno.EPERM
    if not 0 <= count <= GROUPS_MAX:
        return -errno.EINVAL
    data = thread.read(address, 4 * count)
    if len(data) < 4 * count:
        return -errno.EFAULT
    groups = sorted(struct.unpack(f"{count}I", data))
    thread.process.identity = identity._replace(supplementary=tuple(groups))
    return 0


def _get_supplementary(thread: Thread, size: int, address: int, *_: int) -> int:
    groups = _identity(thread).supplementary
    room = signed(size)
    if room and room < len(groups):
        return -errno.EINVAL
    if room:
        thread.write(address, struct.pack(f"{len(groups)}I", *groups))
    return len(groups)


def _set_capabilities(thread: Thread, header: int, address: int, *_: int) -> None:
    """Note whether a process that has left root may still change its groups. The kernel then executes the call."""
    identity = _identity(thread)
    if identity.users.effective:
        effective = thread.read_int(address)
        thread.process.identity = identity._replace(kept_capabilities=bool(effective & _CAP_SETGID))


def _set_owner(thread: Thread, status: os.stat_result, user: int, group: int) -> int:
    identity = _identity(thread)
    file = (status.st_dev, status.st_ino)
    old = thread.machine.file_metadata.owners.get(file, identity.owner)
    new = Owner(updated(old.user, unsigned(user)), updated(old.group, unsigned(group)))
    if not identity.privileged:
        require_among(new.user, (old.user,))
        require_among(new.group, (old.group, identity.groups.effective, *identity.supplementary))
    thread.machine.file_metadata.owners[file] = new
    return 0


def _chown_descriptor(thread: Thread, fd: int, user: int, group: int, *_: int) -> int:
    with thread.process.borrowed(fd) as own_fd:
        return _set_owner(thread, os.fstat(own_fd), user, group)


def _chown_at(thread: Thread, directory: int, address: int, user: int, group: int, flags: int, *_: int) -> int:
    path = thread.read_path(address)
    if not path and not flags & AT_EMPTY_PATH:
        return -errno.ENOENT
    follow = not path or not flags & AT_NO_FOLLOW
    status = os.stat(resolved_path(thread, directory, path, follow), follow_symlinks=follow)  # noqa: PTH116
    return _set_owner(thread, status, user, group)


_BY_NAME: dict[str, Handler] = {
    "getuid": lambda thread, *_: _identity(thread).users.real,
    "geteuid": lambda thread, *_: _identity(thread).users.effective,
    "getgid": lambda thread, *_: _identity(thread).groups.real,
    "getegid": lambda thread, *_: _identity(thread).groups.effective,
    "getresuid": lambda thread, *addresses: _write_ids(thread, _identity(thread).users, addresses),
    "getresgid": lambda thread, *addresses: _write_ids(thread, _identity(thread).groups, addresses),
    "setuid": partial(_set_users, Ids.after_setid),
    "setreuid": partial(_set_users, Ids.after_setreid),
    "setresuid": partial(_set_users, Ids.after_setresid),
    "setgid": partial(_set_groups, Ids.after_setid),
    "setregid": partial(_set_groups, Ids.after_setreid),
    "setresgid": partial(_set_groups, Ids.after_setresid),
    "setfsuid": lambda thread, *_: _identity(thread).users.effective,
    "setfsgid": lambda thread, *_: _identity(thread).groups.effective,
    "getgroups": _get_supplementary,
    "setgroups": _set_supplementary,
    "capset": _set_capabilities,
    "fchown": _chown_descriptor,
    "fchownat": _chown_at,
    "chown": lambda thread, path, user, group, *_: _chown_at(thread, AT_CWD, path, user, group, 0),
    "lchown": lambda thread, path, user, group, *_: _chown_at(thread, AT_CWD, path, user, group, AT_NO_FOLLOW),
}
HANDLERS: dict[int, Handler] = {NUMBERS[name]: handler for name, handler in _BY_NAME.items()}
"""None of these waits. As when the kernel executes them, they take no virtual time and are not logged."""
FILTER: bytes = seccomp.build_filter(PASSED.difference(_BY_NAME), ABSENT, CONDITIONS)
