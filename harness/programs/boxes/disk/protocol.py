"""The messages of the FUSE protocol (version 7.31) that the server uses.

The numbers and layouts are those of ``linux/fuse.h``.

A request is a ``REQUEST`` header and a body; an answer is an ``ANSWER`` header and a body. Numbers are in native byte
order. The docstring of each layout lists its fields.
"""

from enum import IntEnum, IntFlag
from struct import Struct

VERSION = (7, 31)
ROOT_NODE = 1

REQUEST = Struct("=IIQQIIII")
"""length, operation, unique (the request id), node, uid, gid, pid, padding"""
ANSWER = Struct("=IiQ")
"""length, negated errno, unique (the request id)"""


class Operation(IntEnum):
    LOOKUP = 1
    FORGET = 2
    GETATTR = 3
    SETATTR = 4
    READLINK = 5
    SYMLINK = 6
    MKNOD = 8
    MKDIR = 9
    UNLINK = 10
    RMDIR = 11
    RENAME = 12
    LINK = 13
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    INIT = 26
    OPENDIR = 27
    READDIR = 28
    RELEASEDIR = 29
    FSYNCDIR = 30
    CREATE = 35
    INTERRUPT = 36
    IOCTL = 39
    BATCH_FORGET = 42
    FALLOCATE = 43
    READDIRPLUS = 44
    RENAME2 = 45
    LSEEK = 46
    TMPFILE = 51


class Ability(IntFlag):
    """The features that the kernel and the server negotiate in INIT."""

    ASYNC_READ = 1 << 0
    BIG_WRITES = 1 << 5
    DO_READDIRPLUS = 1 << 13
    READDIRPLUS_AUTO = 1 << 14
    ASYNC_DIO = 1 << 15
    NO_OPEN_SUPPORT = 1 << 17
    PARALLEL_DIROPS = 1 << 18
    MAX_PAGES = 1 << 22
    CACHE_SYMLINKS = 1 << 23
    EXPLICIT_INVAL_DATA = 1 << 25


class Valid(IntFlag):
    """The fields that a SETATTR request sets."""

    MODE = 1 << 0
    UID = 1 << 1
    GID = 1 << 2
    SIZE = 1 << 3
    ATIME = 1 << 4
    MTIME = 1 << 5
    ATIME_NOW = 1 << 7
    MTIME_NOW = 1 << 8
    CTIME = 1 << 10


class Notice(IntEnum):
    """Notifications to the kernel. Each is sent as an answer with ``unique`` = 0 and this code in the error field."""

    INVALIDATE_INODE = 2
    INVALIDATE_ENTRY = 3


INIT = Struct("=IIII")
"""major, minor, max readahead, feature flags"""
INIT_ANSWER = Struct("=IIIIHHIIHHI28x")
"""major, minor, max readahead, feature flags, max background requests, congestion threshold, max write size, time
granularity in ns, max pages per request, map alignment, more feature flags"""
ENTRY = Struct("=QQQQII")
"""node, generation, cache timeouts of the name and of the attributes (seconds, then nanoseconds); ATTRIBUTES follow"""
ATTRIBUTES_HEAD = Struct("=QII")
"""cache timeout of the attributes (seconds, nanoseconds), padding; ATTRIBUTES follow"""
ATTRIBUTES = Struct("=QQQQQQIIIIIIIIII")
"""A file's attributes.

The fields: inode, size, 512-byte blocks, atime, mtime, ctime, their nanoseconds, mode, links, uid, gid, device, block
size, flags
"""
SETATTR = Struct("=IIQQQQQQIIIIIIII")
"""A request to set attributes.

The fields: valid, padding, handle, size, lock owner, atime, mtime, ctime, nanoseconds of these, mode, unused, uid, gid,
unused
"""
OPENED = Struct("=QII")
"""handle, flags, padding; RELEASE and FSYNC requests start with the same fields"""
KEEP_CACHE = 2
"""Flag of an opened file: its cached pages stay valid."""
DATA_ONLY = 1
"""Flag of a sync: it is an fdatasync."""
IOCTL = Struct("=QII")
"""handle, flags, command; the remaining fields are unused"""
IOCTL_DONE = bytes(16)
SYNC_ALL = 0x7401
"""A private ioctl, _IO('t', 1), that stands for syncfs(2). The kernel does not pass that call on to a FUSE server."""
MKNOD = Struct("=IIII")
"""mode, device, umask, padding; the name follows"""
MKDIR = Struct("=II")
"""mode, umask; the name follows"""
CREATE = Struct("=IIII")
"""flags, mode, umask, FUSE open flags; the name follows"""
RENAME = Struct("=Q")
"""new folder; both names follow"""
RENAME2 = Struct("=QII")
"""new folder, flags, padding; both names follow"""
LINK = Struct("=Q")
"""the node that gets another name; the name follows"""
READ = Struct("=QQI")
"""handle, offset, size; the remaining fields are unused"""
WRITE = Struct("=QQIIQII")
"""handle, offset, size, flags of the write, lock owner, flags of the open file, padding; the bytes follow"""
WRITE_FROM_MAPPING = 1
"""A write flag: the kernel is writing back a cached page, which here happens only for shared mappings."""
WRITTEN = Struct("=II")
"""size, padding"""
ALLOCATE = Struct("=QQQII")
"""handle, offset, length, mode, padding"""
SEEK = Struct("=QQII")
"""handle, offset, whence, padding"""
SOUGHT = Struct("=Q")
DIRECTORY_ENTRY = Struct("=QQII")
"""inode, offset of the next entry, length of the name, type; the name follows, padded to a multiple of 8 bytes"""
FILE_SYSTEM = Struct("=QQQQQIIII24x")
"""blocks, free, available, files, free files, block size, longest name, fragment size, padding"""
FORGET = Struct("=Q")
"""how many lookups"""
BATCH_FORGET = Struct("=II")
"""how many FORGET_ONE follow, padding"""
FORGET_ONE = Struct("=QQ")
"""node, how many lookups"""


def invalidate_inode(node: int) -> bytes:
    """Return a notification that invalidates an inode's cached attributes and data."""
    return _notice(Notice.INVALIDATE_INODE, Struct("=Qqq").pack(node, 0, 0))


def invalidate_entry(folder: int, name: bytes) -> bytes:
    """Return a notification that invalidates a cached name and everything below it."""
    return _notice(Notice.INVALIDATE_ENTRY, Struct("=QII").pack(folder, len(name), 0) + name + b"\0")


def _notice(notice: Notice, body: bytes) -> bytes:
    return ANSWER.pack(ANSWER.size + len(body), notice, 0) + body
