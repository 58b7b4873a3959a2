"""Handle the kernel's FUSE requests, except for writes and syncs, which can fire triggers (see ``server.py``).

The kernel holds a reference to each open file, so an unlinked file lives until that reference is released.
Here a *node* is FUSE's id for an inode. ``protocol.py`` lists the fields of each message.
"""

import errno
import os
import stat
import time
from collections.abc import Callable

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.space import Space
from harness.backends.disk_model.volume import NAME_BYTES_MAX, Volume
from harness.programs.boxes.disk import protocol
from harness.programs.boxes.disk.handles import Handles
from harness.programs.boxes.disk.protocol import ROOT_NODE, Ability, Operation, Valid

WRITE_BYTES_MAX = 1 << 20
PAGES_MAX = 256
VALID_S = 1 << 20
"""How long the kernel may cache names and attributes.

A power cut, which changes them, invalidates the cache explicitly.
"""
_ABILITIES = sum(Ability) - Ability.ASYNC_DIO
"""ASYNC_DIO is off.

With it, ``io_submit`` on an O_DSYNC file sends no sync request, so sync faults could not affect it.
"""
_NO_NODE = 0
_PUNCH_HOLE = 0x02
_ENTRY_BYTES = protocol.ENTRY.size + protocol.ATTRIBUTES.size

Reply = bytes | None
"""None means that the request is answered later, or never."""


class Requests:
    def __init__(self, volume: Volume, space: Space) -> None:
        self.volume = volume
        self._space = space
        self.uid = self.gid = 0
        """The caller of the current request. The server sets them."""
        self.nodes: dict[int, Inode] = {ROOT_NODE: volume.top}
        """The inodes that the kernel knows, by node id. Ids are never reused."""
        self.last_node = ROOT_NODE
        self.listings: dict[int, list[tuple[bytes, Inode | None]]] = {}
        """The entries of each open directory, by handle. ``.`` and ``..`` have no inode."""
        self.last_listing = 0
        self.handles = Handles()
        self.handlers: dict[int, Callable[[Inode, memoryview], Reply]] = {
            Operation.LOOKUP: self.look_up,
            Operation.GETATTR: self.get_attributes,
            Operation.SETATTR: self.set_attributes,
            Operation.READLINK: self.read_link,
            Operation.SYMLINK: self.make_link,
            Operation.MKNOD: self.make_file,
            Operation.MKDIR: self.make_folder,
            Operation.UNLINK: self.remove,
            Operation.RMDIR: self.remove,
            Operation.RENAME: self.rename,
            Operation.RENAME2: self.rename_by_flags,
            Operation.LINK: self.link,
            Operation.READ: self.read,
            Operation.STATFS: self.report_space,
            Operation.OPEN: self.open,
            Operation.INIT: self.begin,
            Operation.OPENDIR: self.open_folder,
            Operation.READDIR: self.list_names,
            Operation.READDIRPLUS: self.list_entries,
            Operation.RELEASEDIR: self.close_folder,
            Operation.CREATE: self.create,
            Operation.TMPFILE: self.create_nameless,
            Operation.FALLOCATE: self.allocate,
            Operation.LSEEK: self.seek,
        }
        """Other request types (such as the xattr lookup before a write) get ENOSYS.

        As a result, the kernel stops sending them.
        """

    def known(self, node: int) -> Inode:
        inode = self.nodes.get(node)
        if inode is None:
            raise OSError(errno.ESTALE, "from before a power cut")
        return inode

    def forget_all(self) -> None:
        """Drop all node ids except the root's. The caller invalidates them in the kernel."""
        self.listings.clear()
        self.handles.close_all()
        for node, inode in list(self.nodes.items()):
            if node != ROOT_NODE:
                del self.nodes[node]
                self.volume.forget(inode, inode.lookups)

    # -- names --------------------------------------------------------------------------------------------------------

    def look_up(self, folder: Inode, body: memoryview) -> Reply:
        inode = folder.entries.get(_name(body))
        if inode is None:  # unlike ENOENT, this answer is cached; its attributes are ignored
            return _entry(_NO_NODE, folder)
        return self.entry(inode)

    def entry(self, inode: Inode) -> bytes:
        """Return the entry for an inode and count the lookup, which the kernel later releases with FORGET."""
        if not inode.lookups:
            self.last_node += 1
            inode.node = self.last_node
            self.nodes[inode.node] = inode
        inode.lookups += 1
        return _entry(inode.node, inode)

    def forget(self, operation: int, node: int, body: memoryview) -> None:
        if operation == Operation.FORGET:
            (lookups,) = protocol.FORGET.unpack_from(body)
            self._forget_one(node, lookups)
        elif operation == Operation.BATCH_FORGET:
            count, _ = protocol.BATCH_FORGET.unpack_from(body)
            start = protocol.BATCH_FORGET.size
            for number, lookups in protocol.FORGET_ONE.iter_unpack(
                body[start : start + count * protocol.FORGET_ONE.size]
            ):
                self._forget_one(number, lookups)

    def _forget_one(self, node: int, lookups: int) -> None:
        inode = self.nodes.get(node)
        if inode is not None and node != ROOT_NODE:
            self.volume.forget(inode, lookups)
            if inode.lookups <= 0:
                del self.nodes[node]

    def make_file(self, folder: Inode, body: memoryview) -> Reply:
        mode, device, _, _ = protocol.MKNOD.unpack_from(body)
        if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
            raise OSError(errno.EPERM, "no devices here")
        inode = self.volume.make(folder, _name(body, protocol.MKNOD.size), mode, self.uid, self.gid)
        inode.device = device
        return self.entry(inode)

    def make_folder(self, folder: Inode, body: memoryview) -> Reply:
        mode, _ = protocol.MKDIR.unpack_from(body)
        name = _name(body, protocol.MKDIR.size)
        return self.entry(self.volume.make(folder, name, mode | stat.S_IFDIR, self.uid, self.gid))

    def make_link(self, folder: Inode, body: memoryview) -> Reply:
        name, target, _ = bytes(body).split(b"\0")
        inode = self.volume.make(folder, name, stat.S_IFLNK | 0o777, self.uid, self.gid)
        inode.target = target
        inode.size = len(target)
        return self.entry(inode)

    def create(self, folder: Inode, body: memoryview) -> Reply:
        _, mode, _, _ = protocol.CREATE.unpack_from(body)
        inode = self.volume.make(folder, _name(body, protocol.CREATE.size), mode, self.uid, self.gid)
        return self.entry(inode) + self.open(inode, body)

    def create_nameless(self, folder: Inode, body: memoryview) -> Reply:
        _, mode, _, _ = protocol.CREATE.unpack_from(body)
        inode = self.volume.make_nameless(mode, self.uid, self.gid, folder)
        return self.entry(inode) + self.open(inode, body)

    def remove(self, folder: Inode, body: memoryview) -> Reply:
        self.volume.remove(folder, _name(body))
        return b""

    def rename(self, folder: Inode, body: memoryview) -> Reply:
        (node,) = protocol.RENAME.unpack_from(body)
        return self._rename(folder, node, 0, body[protocol.RENAME.size :])

    def rename_by_flags(self, folder: Inode, body: memoryview) -> Reply:
        node, flags, _ = protocol.RENAME2.unpack_from(body)
        return self._rename(folder, node, flags, body[protocol.RENAME2.size :])

    def _rename(self, folder: Inode, node: int, flags: int, names: memoryview) -> Reply:
        name, new_name, _ = bytes(names).split(b"\0")
        self.volume.rename(folder, name, self.known(node), new_name, flags)
        return b""

    def link(self, folder: Inode, body: memoryview) -> Reply:
        (node,) = protocol.LINK.unpack_from(body)
        inode = self.known(node)
        self.volume.link(inode, folder, _name(body, protocol.LINK.size))
        return self.entry(inode)

    def read_link(self, inode: Inode, body: memoryview) -> Reply:
        return inode.target

    # -- folders ------------------------------------------------------------------------------------------------------

    def open_folder(self, folder: Inode, body: memoryview) -> Reply:
        self.last_listing += 1
        self.listings[self.last_listing] = []
        return protocol.OPENED.pack(self.last_listing, 0, 0)

    def close_folder(self, folder: Inode, body: memoryview) -> Reply:
        handle, _, _ = protocol.OPENED.unpack_from(body)
        self.listings.pop(handle, None)
        return b""

    def list_names(self, folder: Inode, body: memoryview) -> Reply:
        return self._list(folder, body, with_attributes=False)

    def list_entries(self, folder: Inode, body: memoryview) -> Reply:
        return self._list(folder, body, with_attributes=True)

    def _list(self, folder: Inode, body: memoryview, with_attributes: bool) -> bytes:
        """List a snapshot taken at the first read.

        That way, concurrent changes to the directory do not cause skipped entries.
        """
        handle, offset, size = protocol.READ.unpack_from(body)
        if not offset:
            self.listings[handle] = [(b".", None), (b"..", None), *folder.entries.items()]
        listing = self.listings.get(handle, [])
        answer = bytearray()
        for index in range(offset, len(listing)):
            name, inode = listing[index]
            if inode is not None and folder.entries.get(name) is not inode:
                continue  # removed meanwhile
            length = protocol.DIRECTORY_ENTRY.size + len(name)
            length += -length % 8
            if len(answer) + length + (_ENTRY_BYTES if with_attributes else 0) > size:
                break
            if with_attributes:
                answer += self.entry(inode) if inode is not None else bytes(_ENTRY_BYTES)
            shown = inode or folder
            file_type = shown.mode >> 12
            head = protocol.DIRECTORY_ENTRY.pack(shown.number, index + 1, len(name), file_type)
            answer += (head + name).ljust(length, b"\0")
        return bytes(answer)

    # -- attributes ---------------------------------------------------------------------------------------------------

    def get_attributes(self, inode: Inode, body: memoryview) -> Reply:
        return protocol.ATTRIBUTES_HEAD.pack(VALID_S, 0, 0) + _attributes(inode)

    def set_attributes(self, inode: Inode, body: memoryview) -> Reply:
        (valid, _, _, size, _, atime, mtime, ctime, atime_ns, mtime_ns, ctime_ns, mode, _, uid, gid, _) = (
            protocol.SETATTR.unpack_from(body)
        )
        if valid & Valid.SIZE:
            self.volume.check_io()
            self.volume.resize(inode, size)
        if valid & Valid.MODE:
            self.volume.set_mode(inode, mode)
        if valid & Valid.UID:
            inode.uid = uid
        if valid & Valid.GID:
            inode.gid = gid
        now = time.time_ns()
        if valid & (Valid.ATIME | Valid.ATIME_NOW):
            inode.atime_ns = now if valid & Valid.ATIME_NOW else atime * 10**9 + atime_ns
        if valid & (Valid.MTIME | Valid.MTIME_NOW):
            inode.mtime_ns = now if valid & Valid.MTIME_NOW else mtime * 10**9 + mtime_ns
        inode.ctime_ns = ctime * 10**9 + ctime_ns if valid & Valid.CTIME else now
        return self.get_attributes(inode, body)

    # -- bytes --------------------------------------------------------------------------------------------------------

    def read(self, inode: Inode, body: memoryview) -> Reply:
        _, offset, size = protocol.READ.unpack_from(body)
        return self.volume.read(inode, offset, size)

    def allocate(self, inode: Inode, body: memoryview) -> Reply:
        _, offset, length, mode, _ = protocol.ALLOCATE.unpack_from(body)
        if not mode & _PUNCH_HOLE and not self.volume.full and self._space.take(inode, offset, length) < length:
            raise self._space.refuse()
        self.volume.allocate(inode, offset, length, mode)
        return b""

    def seek(self, inode: Inode, body: memoryview) -> Reply:
        _, offset, whence, _ = protocol.SEEK.unpack_from(body)
        if whence not in (os.SEEK_DATA, os.SEEK_HOLE):
            raise OSError(errno.EINVAL, "the kernel handles other seeks")
        return protocol.SOUGHT.pack(self.volume.seek(inode, offset, whence))

    def open(self, inode: Inode, body: memoryview) -> bytes:
        self.volume.risks.opened(inode)
        return protocol.OPENED.pack(self.handles.open(inode), protocol.KEEP_CACHE, 0)

    def release(self, inode: Inode, body: memoryview) -> Reply:
        handle, _, _ = protocol.OPENED.unpack_from(body)
        if self.handles.close(inode, handle):
            self.volume.evict(inode)
        return b""

    # -- the whole disk -----------------------------------------------------------------------------------------------

    def begin(self, inode: Inode, body: memoryview) -> Reply:
        _, _, readahead, offered = protocol.INIT.unpack_from(body)
        max_background = 64
        congestion_threshold = 48
        time_granularity_ns = 1
        map_alignment = more_flags = 0
        limits = (max_background, congestion_threshold, WRITE_BYTES_MAX, time_granularity_ns, PAGES_MAX)
        flags = offered & _ABILITIES
        return protocol.INIT_ANSWER.pack(*protocol.VERSION, readahead, flags, *limits, map_alignment, more_flags)

    def report_space(self, inode: Inode, body: memoryview) -> Reply:
        space = os.statvfs(self.volume.store)
        blocks = min(space.f_blocks, self._space.size // space.f_frsize)
        own_free = max(0, self._space.free() + self._space.reclaimable(still_open=lambda: ())) // space.f_frsize
        free = min(space.f_bfree, own_free)
        available = min(space.f_bavail, own_free)
        if self.volume.full:
            free = available = 0
            self.volume.count_refusal()  # the fault took effect: a program may stop because it sees no free space
        sizes = (space.f_bsize, NAME_BYTES_MAX, space.f_frsize)
        return protocol.FILE_SYSTEM.pack(blocks, free, available, space.f_files, space.f_ffree, *sizes, 0)


def _name(body: memoryview, start: int = 0) -> bytes:
    """Return the NUL-terminated name at ``start``."""
    return bytes(body[start:]).partition(b"\0")[0]


def _entry(node: int, inode: Inode) -> bytes:
    generation = valid_ns = 0
    return protocol.ENTRY.pack(node, generation, VALID_S, VALID_S, valid_ns, valid_ns) + _attributes(inode)


def _attributes(inode: Inode) -> bytes:
    atime, atime_ns = divmod(inode.atime_ns, 10**9)
    mtime, mtime_ns = divmod(inode.mtime_ns, 10**9)
    ctime, ctime_ns = divmod(inode.ctime_ns, 10**9)
    times = (atime, mtime, ctime, atime_ns, mtime_ns, ctime_ns)
    blocks = (inode.size + 511) // 512
    links = 2 if inode.is_folder and inode.links else inode.links
    return protocol.ATTRIBUTES.pack(
        inode.number, inode.size, blocks, *times, inode.mode, links, inode.uid, inode.gid, inode.device, 4096, 0
    )
