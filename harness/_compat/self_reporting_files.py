"""The released ``Files`` on a real directory, which publishes in the panel what a power cut would undo.

Rules
* Bytes count as durable when fdatasync has returned *and* the new size is published, before any message relies on them.
* A create, rename or remove is published before it is made. A file that it destroys is kept in ``.limbo`` until the
  directory is synced, so that the change can be undone.
* Sizes are tracked by inode, because a file keeps its bytes when it is renamed.
* A busy log is **padded** with zeros, which appends overwrite: a sync that need not update the size is a third faster.
  The panel records where the padding begins. Only the newest segment is padded, so if the panel is lost, recovery
  truncates the padding as a torn tail.

Faults injected through the panel: a full disk (an append writes half its bytes), a failing sync (its data is lost),
slow syncs.
"""

import errno
import os
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import msgspec

from harness.paxos.backends.processes.panel import Panel, Word
from paxos_impl.process.files import PADDING_BYTES, SHORT_APPEND_BYTES, unlink_without_waiting
from paxos_impl.storage.log import StorageFault
from paxos_impl.storage.marker import is_marker

LIMBO = ".limbo"
_PAGE = bytes(4096)


class NameChange(msgspec.Struct, frozen=True, array_like=True):
    """A directory change that is not durable yet. ``what`` is create, remove, or rename (from ``name`` to ``new``)."""

    what: str
    name: str
    new: str
    aside: str
    """The name in ``.limbo`` of the file that it replaced or removed; empty if there is none."""


class DiskRecord(msgspec.Struct, array_like=True):
    """The state that would survive a power cut."""

    durable: dict[int, int]
    """Inode -> its durable size in bytes."""
    pending: list[NameChange]


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(DiskRecord).decode


def read_disk_record(panel: Panel) -> DiskRecord:
    data = panel.disk()
    record = _decode(data) if data else DiskRecord({}, [])
    if panel.words[Word.SYNCED_INODE]:
        record.durable[panel.words[Word.SYNCED_INODE]] = panel.words[Word.SYNCED_BYTES]
    return record


def publish(panel: Panel, record: DiskRecord) -> None:
    """Publish the whole record.

    ``SYNCED_BYTES`` overrides it, so that word is updated first and disabled afterwards.
    """
    words = panel.words
    if words[Word.SYNCED_INODE]:
        words[Word.SYNCED_BYTES] = record.durable.get(words[Word.SYNCED_INODE], 0)
    panel.publish_disk(_encode(record))
    words[Word.SYNCED_INODE] = 0


def publish_sync(panel: Panel, record: DiskRecord, inode: int) -> None:
    """Publish a file's new durable size. For the same file as last time, this writes one word."""
    words = panel.words
    if words[Word.SYNCED_INODE] == inode:
        words[Word.SYNCED_BYTES] = record.durable[inode]
        return
    publish(panel, record)
    words[Word.SYNCED_BYTES] = record.durable[inode]
    words[Word.SYNCED_INODE] = inode


def drop_padding(directory: Path, panel: Panel) -> None:
    """Truncate the padding that a dead agent left after its log."""
    words = panel.words
    for path in directory.glob("log-*"):
        status = path.stat()
        if status.st_ino == words[Word.PADDED_INODE]:
            os.truncate(path, min(status.st_size, words[Word.PADDED_FROM]))
    words[Word.PADDED_INODE] = 0


class RealFiles:
    """Implements ``paxos_impl.storage.files.Files``, starting from the ``DiskRecord`` that the previous incarnation left."""

    def __init__(self, directory: Path, panel: Panel, on_append: Callable[[], None] | None = None) -> None:
        self.directory = directory
        self.panel = panel
        self.on_append = on_append
        """Called after bytes were appended, before anything else happens."""
        self.limbo = directory / LIMBO
        self.limbo.mkdir(parents=True, exist_ok=True)
        self.record = read_disk_record(panel)
        drop_padding(directory, panel)
        self._padded = ""
        """The name of the padded file, if any. Its padding ends at ``_padded_to``."""
        self._padded_to = 0
        self._directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._open: dict[str, int] = {}
        self._sizes: dict[str, int] = {}
        self._inodes: dict[str, int] = {}
        self._last_limbo_number = max((int(path.name) for path in self.limbo.iterdir()), default=0)
        for name in self.names():
            self._open_file(name)

    def _open_file(self, name: str, flags: int = 0) -> None:
        fd = os.open(self.directory / name, os.O_WRONLY | os.O_CLOEXEC | flags, 0o644)
        status = os.fstat(fd)
        self._open[name] = fd
        self._sizes[name] = status.st_size
        self._inodes[name] = status.st_ino

    # -- the Files interface ------------------------------------------------------------------------------------------

    def names(self) -> list[str]:
        return sorted(path.name for path in self.directory.iterdir() if not path.name.startswith("."))

    def read(self, name: str) -> bytes:
        return (self.directory / name).read_bytes()[: self._sizes.get(name)]

    def create(self, name: str) -> None:
        if self.panel.words[Word.DISK_FULL]:
            self._refuse()
        self._change("create", name, in_the_way=name)
        if name in self._open:
            self._forget(name)
        self._open_file(name, os.O_CREAT | os.O_EXCL)
        self.record.durable[self._inodes[name]] = 0
        publish(self.panel, self.record)

    def append(self, name: str, data: bytes) -> None:
        if self.panel.words[Word.DISK_FULL]:
            self._write(name, data[: len(data) // 2])
            self._refuse()
        end = self._write(name, data)
        needs_padding = end > PADDING_BYTES and end >= self._padded_to
        if needs_padding and len(data) < SHORT_APPEND_BYTES and name.startswith("log-"):
            self._pad(name)
        if self.on_append is not None and not is_marker(name):
            self.on_append()

    def truncate(self, name: str, size: int) -> None:
        if name == self._padded:
            self._end_padding()
        os.ftruncate(self._open[name], size)
        self._sizes[name] = size
        inode = self._inodes[name]
        self.record.durable[inode] = min(size, self.record.durable.get(inode, 0))
        publish(self.panel, self.record)

    def rename(self, old: str, new: str) -> None:
        self._change("rename", old, new, in_the_way=new)
        (self.directory / old).rename(self.directory / new)
        if new in self._open:
            self._forget(new)
        for table in (self._open, self._sizes, self._inodes):
            table[new] = table.pop(old)

    def remove(self, name: str) -> None:
        self._change("remove", name, in_the_way=name)
        self._forget(name)

    def sync(self, name: str) -> None:
        words = self.panel.words
        size, fd = self._sizes[name], self._open[name]
        slow_ns = words[Word.SLOW_SYNC_NS]
        if slow_ns:
            time.sleep(slow_ns / 1e9)
            words[Word.SYNCS_SLOWED] += 1
        if words[Word.FAIL_SYNCS] > words[Word.SYNCS_FAILED]:
            words[Word.SYNCS_FAILED] += 1
            os.ftruncate(fd, min(size, self.record.durable.get(self._inodes[name], 0)))
            raise OSError(errno.EIO, "input/output error (injected)")
        os.fdatasync(fd)
        words[Word.SYNCS] += 1
        inode = self._inodes[name]
        self.record.durable[inode] = size
        publish_sync(self.panel, self.record, inode)

    def sync_directory(self) -> None:
        os.fsync(self._directory_fd)
        if self.record.pending:
            self.record.pending = []
            publish(self.panel, self.record)
        gone = list(self.limbo.iterdir())
        for path in gone:
            self.record.durable.pop(path.stat().st_ino, None)
            unlink_without_waiting(path)
        if gone:
            publish(self.panel, self.record)

    def close(self) -> None:
        drop_padding(self.directory, self.panel)
        for fd in self._open.values():
            os.close(fd)
        os.close(self._directory_fd)

    # -- internals ----------------------------------------------------------------------------------------------------

    def _write(self, name: str, data: bytes) -> int:
        """Append the data, and return the new size."""
        while data:
            written = os.pwrite(self._open[name], data, self._sizes[name])
            self._sizes[name] += written
            data = data[written:]
        if name == self._padded:
            self.panel.words[Word.PADDED_FROM] = self._sizes[name]
        return self._sizes[name]

    def _pad(self, name: str) -> None:
        """Pad page by page.

        One large write would become one large kernel page, which every sync would process whole.
        """
        if name != self._padded:
            self._end_padding()
        end, words = self._sizes[name], self.panel.words
        words[Word.PADDED_FROM] = end
        words[Word.PADDED_INODE] = self._inodes[name]
        self._padded = name
        self._padded_to = end + PADDING_BYTES
        with suppress(OSError):  # if the disk is full, the next append reports it
            for start in range(end, self._padded_to, len(_PAGE)):
                os.pwrite(self._open[name], _PAGE, start)

    def _end_padding(self) -> None:
        """Remove the padding durably, because zeros before a later segment would look like corruption."""
        if self._padded:
            fd = self._open[self._padded]
            os.ftruncate(fd, self._sizes[self._padded])
            try:
                os.fdatasync(fd)
            except OSError as error:
                raise StorageFault(
                    f"sync of {self._padded} failed: {error}; replace the disk, then restart the agent"
                ) from error
            self._padded, self._padded_to = "", 0
            self.panel.words[Word.PADDED_INODE] = 0

    def _change(self, what: str, name: str, new: str = "", *, in_the_way: str) -> None:
        """Publish a directory change, then move the file it destroys to ``.limbo``.

        A rename hard-links it, to stay atomic.
        """
        if what == "create" or self._padded in (name, new):
            self._end_padding()
        aside = ""
        if in_the_way in self._open:
            self._last_limbo_number += 1
            aside = str(self._last_limbo_number)
        self.record.pending.append(NameChange(what, name, new, aside))
        publish(self.panel, self.record)
        if not aside:
            return
        if what == "rename":
            (self.limbo / aside).hardlink_to(self.directory / in_the_way)
        else:
            (self.directory / in_the_way).rename(self.limbo / aside)

    def _forget(self, name: str) -> None:
        os.close(self._open.pop(name))
        del self._sizes[name], self._inodes[name]

    def _refuse(self) -> NoReturn:
        """Raise ENOSPC, even if the supervisor has ended the fault since the panel was read."""
        self.panel.words[Word.APPENDS_REFUSED] += 1
        raise OSError(errno.ENOSPC, "no space left on device (injected)")
