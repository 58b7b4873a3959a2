"""The server of one disk: answers the kernel, and the harness.

Rules
* One thread, one request after the other, in the order in which the kernel gives them; what must wait (a watched moment, a slow
  sync) is answered later.
* The kernel keeps no writes back (no writeback cache): each write of the program is here before its ``write`` returns. Bytes
  that are written through a shared mapping come with msync, munmap or the end of the process; they are no watched moments, for
  a killed process ends only when they are written.
* It never opens anything on its own mount. Locks (flock and POSIX) are the kernel's.
* It ends when the control socket closes, whoever closes it. Then the kernel fails all that still waits: nobody hangs.
"""

from __future__ import annotations

import errno
import gc
import os
import select
import socket
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from harness.backends.boxes.disk import control as wire
from harness.backends.boxes.disk import protocol
from harness.backends.boxes.disk.plain_folder import give_back, take_in
from harness.backends.boxes.disk.protocol import ROOT_NODE, Operation
from harness.backends.boxes.disk.requests import WRITE_BYTES_MAX, Reply, Requests
from harness.backends.boxes.disk.volume import Inode
from nemesis.draws import stream
from nemesis.port import Evidence


def serve(fuse_fd: int, backing: Path, control: socket.socket, uid: int = 0, gid: int = 0) -> None:
    """Answer the kernel until the control socket closes. ``backing`` is taken in as it stands, and is a plain folder again at
    the end. ``uid``, ``gid``: who owns what is in it, as numbers of the namespace that mounted."""
    gc.disable()  # nothing here refers to itself in a circle, and a large disk would be searched again and again
    server = Server(fuse_fd, backing, control, uid, gid)
    try:
        server.run()
    finally:
        os.close(server.fuse_fd)
        give_back(server.volume, backing)
        server.tell_closed()


class Server:
    def __init__(self, fuse_fd: int, backing: Path, control: socket.socket, uid: int, gid: int) -> None:
        control.setblocking(True)
        os.set_blocking(fuse_fd, False)
        self.fuse_fd = fuse_fd
        self.backing = backing
        self.control = control
        self.volume = take_in(backing, uid, gid)
        self.unique = 0
        """Of the request at hand."""
        self.counts = dict.fromkeys(("writes", "written_bytes", "syncs", "syncs_failed", "syncs_slowed"), 0)
        self.watched: frozenset[str] = frozenset()
        self.held: Callable[[], None] | None = None
        """Answers the request that waits for ``go_on``; the disk stands still."""
        self.held_unique = 0
        self.slow_syncs: list[tuple[int, int, Inode]] = []
        """(when it ends, request, file), in the order in which they came."""
        self.slow_sync_ns = 0
        self.fail_sync = False
        self.power = True
        self.ended = self.close_asked = False
        self.buffer = memoryview(bytearray(WRITE_BYTES_MAX + 4096))
        self.requests = Requests(self.volume)
        self.answers = self.requests.answers | {
            Operation.WRITE: self.write,
            Operation.FSYNC: self.sync,
            Operation.FSYNCDIR: self.sync,
        }

    # -- the loop -----------------------------------------------------------------------------------------------------

    def run(self) -> None:
        poll = select.poll()
        poll.register(self.control, select.POLLIN)
        poll.register(self.fuse_fd, select.POLLIN)
        listening = True
        while not self.ended:
            if listening != (self.held is None):
                listening = not listening
                poll.modify(self.fuse_fd, select.POLLIN if listening else 0)
            for fd, events in poll.poll(self._until_slow_sync_ms()):
                if fd == self.fuse_fd:
                    if events & select.POLLIN:
                        self.answer_kernel()
                    elif events & (select.POLLERR | select.POLLHUP):
                        poll.unregister(fd)  # unmounted
                        self.held = None
                        listening = True
                else:
                    self.obey()
            if self.slow_syncs and self.slow_syncs[0][0] <= time.monotonic_ns():
                self._end_slow_sync()

    def answer_kernel(self) -> None:
        """One request."""
        try:
            length = os.readv(self.fuse_fd, [self.buffer])
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ENODEV, errno.EAGAIN, errno.EINTR):
                return  # taken back by the kernel meanwhile, or unmounted
            raise
        _, operation, self.unique, node, uid, gid, _, _ = protocol.REQUEST.unpack_from(self.buffer)
        body = self.buffer[protocol.REQUEST.size : length]
        requests = self.requests
        requests.uid, requests.gid = uid, gid
        if operation in (Operation.FORGET, Operation.BATCH_FORGET, Operation.INTERRUPT):
            requests.forget(operation, node, body)
            return
        answer = self.answers.get(operation)
        try:
            if answer is None:
                raise OSError(errno.ENOSYS, "not needed")
            if not self.power and operation != Operation.INIT:
                raise OSError(errno.EIO, "the power is off")
            reply = answer(self.volume.top if operation == Operation.INIT else requests.known(node), body)
        except OSError as error:
            self.reply(self.unique, b"", error.errno or errno.EIO)
            return
        if reply is not None:
            self.reply(self.unique, reply)

    def reply(self, unique: int, body: bytes, error: int = 0) -> None:
        head = protocol.ANSWER.pack(protocol.ANSWER.size + len(body), -error, unique)
        try:
            os.writev(self.fuse_fd, [head, body])
        except OSError as failed:
            if failed.errno not in (errno.ENOENT, errno.ENODEV):  # who asked is gone, or the mount
                raise

    # -- writes and syncs ---------------------------------------------------------------------------------------------

    def write(self, inode: Inode, body: memoryview) -> Reply:
        _, offset, size, way, _, flags, _ = protocol.WRITE.unpack_from(body)
        written = self.volume.write(inode, offset, body[protocol.WRITE.size : protocol.WRITE.size + size])
        counts = self.counts
        counts["writes"] += 1
        counts["written_bytes"] += written
        synced = flags & os.O_DSYNC and not self.fail_sync
        """Kernels ask for the sync too, but not all of them do: it is that one that fails or is slow."""
        reply = protocol.WRITTEN.pack(written, 0)
        if "appended" in self.watched and not way & protocol.WRITE_FROM_MAPPING:
            return self.hold("appended", counts["writes"], inode, reply, synced=bool(synced))
        if synced:
            self.volume.sync(inode)
        return reply

    def sync(self, inode: Inode, body: memoryview) -> Reply:
        if self.slow_sync_ns:
            self.counts["syncs_slowed"] += 1
            self.slow_syncs.append((time.monotonic_ns() + self.slow_sync_ns, self.unique, inode))
            return None
        return self._sync(inode)

    def _sync(self, inode: Inode) -> Reply:
        if self.fail_sync:
            self.fail_sync = False
            self.counts["syncs_failed"] += 1
            self.volume.fail_sync(inode)
            self._tell_kernel([protocol.invalidate_inode(inode.node)])
            raise OSError(errno.EIO, "the disk did not take it")
        self.volume.sync(inode)
        self.counts["syncs"] += 1
        return b"" if "synced" not in self.watched else self.hold("synced", self.counts["syncs"], inode, b"")

    def _until_slow_sync_ms(self) -> float | None:
        if not self.slow_syncs or self.held is not None:
            return None
        return max(0.0, (self.slow_syncs[0][0] - time.monotonic_ns()) / 1e6)

    def _end_slow_sync(self) -> None:
        if self.held is not None:
            return
        _, self.unique, inode = self.slow_syncs.pop(0)
        try:
            reply = self._sync(inode)
        except OSError as error:
            self.reply(self.unique, b"", error.errno or errno.EIO)
            return
        if reply is not None:
            self.reply(self.unique, reply)

    # -- orders of the harness ----------------------------------------------------------------------------------------

    def obey(self) -> None:
        """One order; its answer says if it failed."""
        try:
            data = self.control.recv(wire.MESSAGE_BYTES_MAX)
        except ConnectionResetError:
            data = b""
        if not data:
            self.ended = True
            return
        order = wire.decode_order(data)
        try:
            answer = wire.Answer(self._orders[order.name](self, *order.arguments))
        except OSError as error:
            answer = wire.Answer(error=str(error))
        if not self.close_asked:
            self.tell(answer)

    def tell(self, notice: wire.Answer | wire.DiskEvent) -> None:
        try:
            self.control.send(wire.encode(notice))
        except OSError:
            self.ended = True

    def tell_closed(self) -> None:
        if self.close_asked:
            self.tell(wire.Answer())

    def hold(self, kind: wire.Moment, number: int, inode: Inode, reply: bytes, synced: bool = False) -> Reply:
        """``synced``: the file, once the answer is given."""
        unique = self.held_unique = self.unique

        def answer() -> None:
            if synced:
                self.volume.sync(inode)
            self.reply(unique, reply)

        self.held = answer
        self.tell(wire.DiskEvent(kind, number, inode.name.decode(errors="backslashreplace")))
        return None

    def watch(self, kinds: Iterable[str]) -> None:
        self.watched = frozenset(kinds)

    def go_on(self) -> None:
        if self.held is not None:
            answer, self.held = self.held, None
            answer()

    def let_go(self) -> None:
        watched, self.watched = self.watched, frozenset()
        self.go_on()
        while self.slow_syncs:
            self._end_slow_sync()
        self.watched = watched

    def power_off(self) -> None:
        self.power = False
        waiting = [unique for _, unique, _ in self.slow_syncs]
        self.slow_syncs.clear()
        if self.held is not None:
            waiting.append(self.held_unique)
            self.held = None
        for unique in waiting:
            self.reply(unique, b"", errno.EIO)

    def power_cut(self, unsynced: str, seed: str) -> Evidence:
        return self._treat(lambda: self.volume.cut_power(unsynced, stream(seed)))

    def wipe(self) -> Evidence:
        return self._treat(self.volume.wipe)

    def corrupt(self, seed: str, newest: bool) -> Evidence:
        return self._treat(lambda: self.volume.flip_bit(stream(seed), newest))

    def _treat(self, change: Callable[[], Evidence]) -> Evidence:
        """Change the disk behind the kernel's back, and make it forget what it knew."""
        self.power_off()
        names = list(self.volume.top.entries)
        self.requests.forget_all()
        evidence = change()
        self.power = True
        forget = [protocol.invalidate_entry(ROOT_NODE, name) for name in {*names, *self.volume.top.entries}]
        self._tell_kernel([*forget, protocol.invalidate_inode(ROOT_NODE)])
        return evidence

    def _tell_kernel(self, notices: list[bytes]) -> None:
        """It may have to ask us something before it has done what it is told."""
        at_hand = self.unique
        telling = threading.Thread(target=self._write_notices, args=(notices,))
        telling.start()
        poll = select.poll()
        poll.register(self.fuse_fd, select.POLLIN)
        while telling.is_alive():
            if any(events & select.POLLIN for _, events in poll.poll(1)):
                self.answer_kernel()
        self.unique = at_hand

    def _write_notices(self, notices: list[bytes]) -> None:
        for notice in notices:
            try:
                os.write(self.fuse_fd, notice)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENODEV, errno.ENOTDIR):  # it does not know that one
                    raise

    def set_full(self, on: bool) -> None:
        self.volume.full = on

    def sync_error(self, on: bool) -> None:
        self.fail_sync = on

    def slow_sync(self, delay_ns: int) -> None:
        self.slow_sync_ns = delay_ns

    def count(self) -> dict[str, int]:
        unsynced_bytes, unsynced_names = self.volume.in_doubt()
        return {
            **self.counts,
            "appends_refused": self.volume.refused,
            "written_back": self.volume.written_back,
            "unsynced_bytes": unsynced_bytes,
            "unsynced_names": unsynced_names,
        }

    def close(self) -> None:
        self.ended = self.close_asked = True

    _orders: dict[str, Callable[..., Any]] = {  # noqa: RUF012
        "watch": watch,
        "go_on": go_on,
        "let_go": let_go,
        "power_off": power_off,
        "power_cut": power_cut,
        "wipe": wipe,
        "corrupt": corrupt,
        "set_full": set_full,
        "sync_error": sync_error,
        "slow_sync": slow_sync,
        "counts": count,
        "close": close,
    }
