"""The server of one disk. It handles requests from the kernel and commands from the harness.

FUSE calls the id of a request ``unique``. A *trigger* starts a fault at a watched event, such as a sync. The server
reports that event and withholds its reply, so that the fault strikes at exactly that point.

Rules
* One thread handles the requests in the kernel's order.
  A request that must wait (for a trigger, or a slow sync) is answered later.
* There is no writeback cache, so each write arrives here before ``write`` returns. Data written through a shared
  mapping arrives at msync, munmap or exit. It fires no trigger, because a killed process cannot exit until that data is
  written.
* A trigger blocks (*holds*) the disk for at most ``HOLD_S``. If the harness has not answered by then, it may itself be
  waiting for this disk. So the disk continues, and does not block again until the next command from the harness.
* The server never opens a file on its own mount. The kernel handles locks (flock and POSIX).
* The server exits when the control socket closes. The kernel then fails all pending requests, so that no process hangs.
"""

import errno
import gc
import os
import select
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

from harness.backends.disk_model.data_log import Coverage
from harness.backends.disk_model.inodes import Inode
from harness.programs.boxes.disk import control as wire
from harness.programs.boxes.disk import protocol
from harness.programs.boxes.disk.plain_folder import export_folder, import_folder
from harness.programs.boxes.disk.protocol import ROOT_NODE, Operation
from harness.programs.boxes.disk.requests import WRITE_BYTES_MAX, Reply, Requests
from harness.programs.boxes.disk.size_limit import HostSpace
from nemesis.backend_interface import Evidence
from nemesis.draws import stream
from nemesis.faults.disks import LAST_ERROR
from nemesis.triggers.sites import SIGHTINGS_PER_MESSAGE, Sighting, SiteWatcher

HOLD_S = 2.0
COUNTERS = ("writes", "written_bytes", "syncs", "syncs_failed", "syncs_slowed", "holds_expired")
HOST_FAILURES = (errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.EROFS, errno.EMFILE, errno.ENFILE, errno.ENOMEM)
CHANGES = frozenset(
    {Operation.WRITE, Operation.FALLOCATE}
    | {Operation.CREATE, Operation.TMPFILE, Operation.MKNOD, Operation.MKDIR, Operation.SYMLINK, Operation.LINK}
    | {Operation.RENAME, Operation.RENAME2, Operation.UNLINK, Operation.RMDIR}
)
"""The requests that the fault ``io_error`` fails, besides syncs and truncations."""
OnWrite = Callable[[Inode, memoryview], None]


class _Sync(NamedTuple):
    unique: int
    inode: Inode
    coverage: Coverage
    handle: int = 0
    """The FUSE handle of the open file. A sync of the whole disk has none."""
    whole_disk: bool = False


class _SlowSync(NamedTuple):
    until_ns: int
    sync: _Sync


class _Held(NamedTuple):
    event: wire.DiskEvent
    unique: int
    answer: Callable[[], None]
    until_ns: int


def serve(
    fuse_fd: int, backing: Path, control: socket.socket, uid: int = 0, gid: int = 0, on_write: OnWrite | None = None
) -> None:
    """Answer the kernel until the control socket closes.

    The files in ``backing`` are imported first, and exported at the end. ``uid`` and ``gid`` are their owner, in the
    namespace that mounted the disk.
    """
    gc.disable()  # there are no reference cycles, and each collection would scan the whole disk
    server = Server(fuse_fd, backing, control, uid, gid)
    server.on_write = on_write
    try:
        server.run()
    finally:
        os.close(server.fuse_fd)
        export_folder(server.volume, backing)
        server.confirm_closed()


class Server:
    def __init__(self, fuse_fd: int, backing: Path, control: socket.socket, uid: int, gid: int) -> None:
        control.setblocking(True)
        os.set_blocking(fuse_fd, False)
        self.fuse_fd = fuse_fd
        self.control = control
        self.volume = import_folder(backing, uid, gid)
        self.unique = 0
        """The id of the current request."""
        self.counts = dict.fromkeys(COUNTERS, 0)
        self.buffer = memoryview(bytearray(WRITE_BYTES_MAX + 4096))  # a page more, for the headers
        self.on_write: OnWrite | None = None
        self.ended = False
        self.close_requested = False
        """Whether the harness waits to hear that the files have been exported."""

        # Triggers
        self.watched: frozenset[str] = frozenset()
        self.held: _Held | None = None
        """The request that is held for a trigger. No other request is handled meanwhile."""
        self.harness_responds = True
        """False after a hold has expired, until the next command from the harness."""
        self._sites = SiteWatcher()
        self._reached_sites: list[str] = []
        """The watched sites (trigger patterns, see ``nemesis.triggers.sites``) that the current operation has matched."""
        self.volume.observer = self._on_file_operation

        # Faults
        self.slow_syncs: list[_SlowSync] = []
        """In order of arrival."""
        self.slow_sync_ns = 0
        self.fail_next_sync = False
        self.power = True

        self.space = HostSpace(self.volume, sys.maxsize)
        self.requests = Requests(self.volume, self.space)
        self.handlers = self.requests.handlers | {
            Operation.WRITE: self.write,
            Operation.FSYNC: self.sync,
            Operation.FSYNCDIR: self.sync,
            Operation.IOCTL: self.sync_all,
            Operation.RELEASE: self.release,
        }

    def _on_file_operation(self, operation: str, *paths: str) -> None:
        any_node = 0  # this server has one disk, and the harness knows whose it is
        self._reached_sites.extend(self._sites.file_operation(any_node, operation, *paths))

    # -- the loop -----------------------------------------------------------------------------------------------------

    def run(self) -> None:
        poll = select.poll()
        poll.register(self.control, select.POLLIN)
        poll.register(self.fuse_fd, select.POLLIN)
        mounted = listening = True
        while not self.ended:
            should_listen = self.held is None  # during a hold, the kernel's requests wait in its queue
            if mounted and listening != should_listen:
                listening = should_listen
                poll.modify(self.fuse_fd, select.POLLIN if listening else 0)
            for fd, events in poll.poll(self._timeout_ms()):
                if fd != self.fuse_fd:
                    self.handle_command()
                elif events & (select.POLLERR | select.POLLHUP):
                    poll.unregister(fd)
                    mounted = False
                    self.held = None
                else:
                    self.answer_kernel()
            if self._timeout_ms() == 0:
                self._on_timeout()

    def _timeout_ms(self) -> float | None:
        if self.held is None and not self.slow_syncs:
            return None
        due_ns = self.slow_syncs[0].until_ns if self.held is None else self.held.until_ns
        return max(0.0, (due_ns - time.monotonic_ns()) / 1e6)

    def _on_timeout(self) -> None:
        if self.held is None:
            self._end_slow_sync()
            return
        self.counts["holds_expired"] += 1
        self.harness_responds = False
        self.release_hold()

    def answer_kernel(self) -> None:
        """Read one request and handle it. A handler that returns None answers later."""
        try:
            length = os.readv(self.fuse_fd, [self.buffer])
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ENODEV, errno.EAGAIN, errno.EINTR):
                return  # the request was cancelled, or the disk is unmounted
            raise
        _, operation, self.unique, node, uid, gid, _, _ = protocol.REQUEST.unpack_from(self.buffer)
        body = self.buffer[protocol.REQUEST.size : length]
        requests = self.requests
        requests.uid = uid
        requests.gid = gid
        if operation in (Operation.FORGET, Operation.BATCH_FORGET, Operation.INTERRUPT):
            requests.forget(operation, node, body)  # these get no reply, and an interrupt is ignored
            return
        try:
            reply = self._dispatch(operation, node, body)
        except OSError as error:
            self._refuse(self.unique, error)
            return
        if reply is not None:
            self.reply(self.unique, reply)

    def _dispatch(self, operation: int, node: int, body: memoryview) -> Reply:
        """Call the handler, unless a fault fails the request. ``node`` is FUSE's id of an inode. Raises OSError."""
        handler = self.handlers.get(operation)
        if handler is None:
            raise OSError(errno.ENOSYS, "not needed")
        if operation == Operation.INIT:
            return handler(self.volume.top, body)
        if not self.power:
            raise OSError(errno.EIO, "the power is off")
        if operation == Operation.WRITE:
            self.volume.check_io(written=self.requests.known(node))
        elif operation in CHANGES:
            self.volume.check_io()
        return handler(self.requests.known(node), body)

    def _refuse(self, unique: int, error: OSError) -> None:
        """Reply with a simulated error. A real error of the host's disk is raised instead, which aborts the run."""
        number = error.errno or errno.EIO
        if number in HOST_FAILURES and error.strerror == os.strerror(number):  # simulated errors have other messages
            raise error
        self.reply(unique, b"", number)

    def reply(self, unique: int, body: bytes, error: int = 0) -> None:
        """Send the reply.

        If the operation matched watched sites, first hold the reply at each one until ``release_hold``.
        """
        while self._reached_sites:
            site = self._reached_sites.pop(0)
            if self._holds_at(site) and not error and self.held is None:
                event = wire.DiskEvent(site, number=unique, file="")
                self._withhold_reply(event, unique, answer=lambda: self.reply(unique, body))
                return
        head = protocol.ANSWER.pack(protocol.ANSWER.size + len(body), -error, unique)
        try:
            os.writev(self.fuse_fd, [head, body])
        except OSError as failed:
            if failed.errno not in (errno.ENOENT, errno.ENODEV):  # the caller or the mount is gone
                raise

    # -- writes and syncs ---------------------------------------------------------------------------------------------

    def write(self, inode: Inode, body: memoryview) -> Reply:
        _, offset, size, write_flags, _, flags, _ = protocol.WRITE.unpack_from(body)
        data = body[protocol.WRITE.size : protocol.WRITE.size + size]
        from_mapping = write_flags & protocol.WRITE_FROM_MAPPING
        if not self.volume.full:  # that fault has its own rules
            fitting = self.space.take(inode, offset, size)
            if from_mapping and fitting < size:
                raise self.space.refuse()
            data = data[:fitting]
        write = self.volume.write_accepted if from_mapping else self.volume.write
        written = write(inode, offset, data)
        if self.on_write is not None and not from_mapping:
            self.on_write(inode, data[:written])
        self.counts["writes"] += 1
        self.counts["written_bytes"] += written
        # For O_DSYNC the kernel also sends a sync request, and that is the one that fails or is slow.
        synced = bool(flags & os.O_DSYNC) and not self.fail_next_sync
        reply = protocol.WRITTEN.pack(written, 0)
        if from_mapping:  # holding it would keep a page locked
            self._reached_sites.clear()
        elif self._holds_at("appended"):
            return self.hold("appended", self.counts["writes"], inode, reply, synced=synced)
        if synced:
            self.volume.sync(inode, data_only=True)
        return reply

    def sync(self, inode: Inode, body: memoryview) -> Reply:
        handle, flags, _ = protocol.OPENED.unpack_from(body)
        coverage = self.volume.begin_sync(inode, bool(flags & protocol.DATA_ONLY))
        sync = _Sync(self.unique, inode, coverage, handle)
        while self._reached_sites:  # a fault at the beginning of a sync must find the data still unsynced
            site = self._reached_sites.pop(0)
            if self._holds_at(site):
                event = wire.DiskEvent(site, number=sync.unique, file="")
                self._withhold_reply(event, sync.unique, answer=lambda: self._resume(sync, self._begin_sync))
                return None
        return self._begin_sync(sync)

    def sync_all(self, inode: Inode, body: memoryview) -> Reply:
        """Sync the whole disk. The request for that is a private ioctl."""
        _, _, command = protocol.IOCTL.unpack_from(body)
        if command != protocol.SYNC_ALL:
            raise OSError(errno.ENOTTY, "unknown ioctl")
        return self._begin_sync(_Sync(self.unique, inode, self.volume.begin_sync(None), whole_disk=True))

    def _begin_sync(self, sync: _Sync) -> Reply:
        if self.slow_sync_ns:
            self.counts["syncs_slowed"] += 1
            self.slow_syncs.append(_SlowSync(time.monotonic_ns() + self.slow_sync_ns, sync))
            return None
        return self._end_sync(sync)

    def _end_sync(self, sync: _Sync) -> Reply:
        if self.volume.take_failure() or self.fail_next_sync:
            self._fail_sync(sync)
            raise OSError(errno.EIO, "writeback failed")
        self.volume.end_sync(sync.coverage)
        if not sync.inode.is_folder and self.requests.handles.take_error(sync.handle):
            self.volume.note_error()
            raise OSError(errno.EIO, "writeback failed since this descriptor was last synced")
        self.counts["syncs"] += 1
        reply = protocol.IOCTL_DONE if sync.whole_disk else b""
        if self._holds_at("synced"):
            return self.hold("synced", self.counts["syncs"], sync.inode, reply)
        return reply

    def _fail_sync(self, sync: _Sync) -> None:
        self.fail_next_sync = False
        self.counts["syncs_failed"] += 1
        self.volume.note_error()
        for inode in sync.coverage.files:
            self.volume.fail_sync(inode)
            self.requests.handles.writeback_failed(inode)
        if not sync.inode.is_folder:  # this descriptor gets its error now, and must not get it again
            self.requests.handles.take_error(sync.handle)

    def _end_slow_sync(self) -> None:
        _, sync = self.slow_syncs.pop(0)
        self._resume(sync, self._end_sync)

    def _resume(self, sync: _Sync, step: Callable[[_Sync], Reply]) -> None:
        """Go on with a sync that has been waiting, and answer it unless it waits again."""
        self.unique = sync.unique
        try:
            reply = step(sync)
        except OSError as error:
            self._refuse(sync.unique, error)
            return
        if reply is not None:
            self.reply(sync.unique, reply)

    def release(self, inode: Inode, body: memoryview) -> Reply:
        """FUSE's RELEASE: a file was closed. If that evicts its failed pages, the kernel must drop its copies too."""
        had_failed_pages = bool(inode.failed_pages)
        self.requests.release(inode, body)
        if had_failed_pages and not inode.failed_pages:
            self._notify_kernel([protocol.invalidate_inode(inode.node)])
        return b""

    # -- commands from the harness -------------------------------------------------------------------------------------

    def handle_command(self) -> None:
        """Execute one command, and send its result or error."""
        try:
            data = self.control.recv(wire.MESSAGE_BYTES_MAX)
        except ConnectionResetError:
            data = b""
        if not data:
            self.ended = True
            return
        command = wire.decode_command(data)
        self.harness_responds = True
        try:
            answer = wire.Answer(self._commands[command.name](self, *command.arguments))
        except OSError as error:
            answer = wire.Answer(error=str(error))
        self.send(answer)

    def send(self, notice: wire.Answer | wire.DiskEvent) -> None:
        try:
            self.control.send(wire.encode(notice))
        except BrokenPipeError, ConnectionResetError:
            self.ended = True

    def confirm_closed(self) -> None:
        if self.close_requested:
            self.send(wire.Answer())

    def _holds_at(self, kind: str) -> bool:
        return self.harness_responds and kind in self.watched

    def hold(self, kind: wire.Moment, number: int, inode: Inode, reply: bytes, synced: bool = False) -> Reply:
        """Report the event, and answer the request at ``release_hold``.

        With ``synced``, sync the file before the answer.
        """
        unique = self.unique

        def answer() -> None:
            if synced:
                self.volume.sync(inode, data_only=True)
            self.reply(unique, reply)

        event = wire.DiskEvent(kind, number, file=inode.name.decode(errors="backslashreplace"))
        self._withhold_reply(event, unique, answer)
        return None

    def _withhold_reply(self, event: wire.DiskEvent, unique: int, answer: Callable[[], None]) -> None:
        self.held = _Held(event, unique, answer, time.monotonic_ns() + int(HOLD_S * 1e9))
        self.send(event)

    def watch(self, kinds: Iterable[str]) -> None:
        self.watched = frozenset(kinds)
        self._sites.watch(self.watched)

    def sites_seen(self) -> list[Sighting]:
        return self._sites.sites_seen()[:SIGHTINGS_PER_MESSAGE]

    def release_hold(self, kind: str = "", number: int = 0) -> None:
        """Answer the held request. If an event is named, do so only if the request is held at that event."""
        held = self.held
        if held is not None and (not kind or (kind, number) == (held.event.kind, held.event.number)):
            self.held = None
            held.answer()

    def release_all(self) -> None:
        """Answer the held request and all slow syncs now, without holding any of them again."""
        watched = self.watched
        self.watched = frozenset()
        self.release_hold()
        while self.slow_syncs:
            self._end_slow_sync()
        self.watched = watched

    def power_off(self) -> None:
        """Fail the waiting requests with EIO, and all new ones until ``_damage`` restores the power."""
        self.power = False
        waiting = [sync.unique for _, sync in self.slow_syncs]
        self.slow_syncs.clear()
        if self.held is not None:
            waiting.append(self.held.unique)
            self.held = None
        for unique in waiting:
            self.reply(unique, b"", errno.EIO)

    def power_cut(self, unsynced: str, seed: str) -> Evidence:
        return self._damage(lambda: self.volume.cut_power(unsynced, stream(seed)))

    def wipe(self) -> Evidence:
        return self._damage(self.volume.wipe)

    def corrupt(self, seed: str, newest: bool, damage: str = "bit") -> Evidence:
        return self._damage(lambda: self.volume.corrupt(stream(seed), newest, damage))

    def _damage(self, change: Callable[[], Evidence]) -> Evidence:
        """Change the disk without the kernel's knowledge, and invalidate the kernel's caches."""
        self.power_off()
        names = list(self.volume.top.entries)
        self.requests.forget_all()
        evidence = change()
        self._reached_sites.clear()
        self.power = True
        forget = [protocol.invalidate_entry(ROOT_NODE, name) for name in {*names, *self.volume.top.entries}]
        self._notify_kernel([*forget, protocol.invalidate_inode(ROOT_NODE)])
        return evidence

    def _notify_kernel(self, notices: list[bytes]) -> None:
        """Send notifications from another thread, because the kernel may need answers before it accepts them."""
        current = self.unique
        watched = self.watched
        self.watched = frozenset()  # a held write would keep a page locked, and so block the notification
        notifier = threading.Thread(target=self._write_notices, args=(notices,))
        notifier.start()
        poll = select.poll()
        poll.register(self.fuse_fd, select.POLLIN)
        while notifier.is_alive():
            if any(events & select.POLLIN for _, events in poll.poll(1)):
                self.answer_kernel()
        self.unique = current
        self.watched = watched

    def _write_notices(self, notices: list[bytes]) -> None:
        for notice in notices:
            try:
                os.write(self.fuse_fd, notice)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENODEV, errno.ENOTDIR):  # the kernel has not cached it
                    raise

    def set_size(self, size_bytes: int) -> None:
        self.space.size = size_bytes
        self.space.credit = 0

    def exhausted_size(self) -> int:
        """The disk's size if it was too small for a call, and otherwise 0."""
        return self.space.size if self.space.ran_out else 0

    def set_full(self, on: bool) -> None:
        self.volume.full = bool(on)

    def sync_error(self, on: bool) -> None:
        self.fail_next_sync = bool(on)

    def slow_sync(self, delay_ns: int) -> None:
        self.slow_sync_ns = delay_ns

    def count(self) -> dict[str, int]:
        unsynced_bytes, unsynced_names = self.volume.unsynced_totals()
        since_error_ns = self.volume.now_ns() - self.volume.last_error_ns
        return {
            **self.counts,
            "appends_refused": self.volume.refused,
            "operations_failed": self.volume.operations_failed,
            LAST_ERROR: time.monotonic_ns() - since_error_ns,
            "written_back": self.volume.written_back,
            "unsynced_bytes": unsynced_bytes,
            "unsynced_names": unsynced_names,
        }

    def close(self) -> None:
        """Stop the server.

        The harness gets two replies: one immediately, and one after the files have been exported.
        """
        self.ended = self.close_requested = True

    _commands: dict[str, Callable[..., Any]] = {  # noqa: RUF012
        "ping": lambda self: None,
        "set_size": set_size,
        "exhausted_size": exhausted_size,
        "watch": watch,
        "sites_seen": sites_seen,
        "release_hold": release_hold,
        "release_all": release_all,
        "power_off": power_off,
        "power_cut": power_cut,
        "sync_all": lambda self: self.volume.all_synced(),
        "program_starts": lambda self: self.volume.program_starts(),
        "wipe": wipe,
        "corrupt": corrupt,
        "set_full": set_full,
        "sync_error": sync_error,
        "fail_operations": lambda self, count: self.volume.fail_operations(count),
        "slow_sync": slow_sync,
        "counts": count,
        "close": close,
    }


OPERATIONS = frozenset(Server._commands)
