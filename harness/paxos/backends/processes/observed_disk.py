"""Observes an agent's file system calls from inside its process, and injects disk faults into them.

The functions of the module ``os`` that change or sync a file are replaced by wrappers, which keep the sync ledger. The
agent knows nothing of this: data is durable only if ``fsync`` or ``fdatasync`` was really called after it was written.
Unlike a FUSE disk or a tracer, this needs no privileges and costs about a microsecond per commit.

Injects: a full disk (a short write, then ENOSPC), a failing sync (its data is lost), slow syncs. The panel
counts the errors that really reached the agent and the time that really passed, so an injection cannot vouch for itself.

Does not see: a sync made by C code, whose data therefore counts as lost, and synced bytes that a file object
overwrites, which count as durable at once.
"""

import errno
import fcntl
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NoReturn

from harness.paxos.backends.processes.ledger import DATA_END, SIZE, SyncLedger, data_end_of
from harness.paxos.backends.processes.panel import Panel, Word
from harness.paxos.backends.processes.power import cut_file
from paxos_impl.storage.marker import is_marker

_CALLS = (
    "open", "close", "write", "pwrite", "truncate", "ftruncate", "fsync", "fdatasync",
    "rename", "replace", "unlink", "remove",
)  # fmt: skip
_ERROR_COUNTERS = {errno.ENOSPC: Word.APPENDS_REFUSED, errno.EIO: Word.SYNCS_FAILED}
_real = SimpleNamespace(**{name: getattr(os, name) for name in _CALLS})


class _File:
    """A file in the agent's directory, as it is now."""

    __slots__ = ("data_end", "fd", "has_copy", "inode", "is_marker", "size", "synced")

    def __init__(self, ledger: SyncLedger, inode: int, path: Path) -> None:
        content = path.read_bytes()
        self.inode = inode
        self.is_marker = is_marker(path.name)
        self.fd = _real.open(path, os.O_RDONLY | os.O_CLOEXEC)
        self.synced = ledger.map_synced(inode)
        self.has_copy = ledger.before_path(inode).exists()
        self.size = len(content)
        self.data_end = max(data_end_of(content), min(self.synced[DATA_END], self.size))
        """Only zeros follow this offset."""


class ObservedDisk:
    """``on_append`` is called after data was written, and ``on_name_change`` before a name changes.

    ``on_wait`` gets the start time and the bytes of each real write or sync, which excludes any injected delay.
    """

    def __init__(
        self,
        ledger: SyncLedger,
        panel: Panel,
        on_append: Callable[[], None],
        on_name_change: Callable[[], None],
        on_wait: Callable[[int, int], None] = lambda began_ns, size_bytes: None,
    ) -> None:
        ledger.open()
        self._ledger = ledger
        self._words = panel.words
        self._on_append = on_append
        self._on_name_change = on_name_change
        self._on_wait = on_wait
        self._directory = ledger.directory.resolve()
        self._directory_status = self._directory.stat()
        self._by_inode: dict[int, _File] = {}
        self._by_fd: dict[int, _File | None] = {}
        """The descriptors from ``os.open``. None marks one that is not a file of the agent's directory."""
        self._synchronous: set[int] = set()
        """The descriptors that were opened with O_SYNC or O_DSYNC."""
        self._has_written_short = False
        self._wrappers = {name: self._counting_errors(getattr(self, f"_{name}")) for name in _CALLS}

    def _counting_errors(self, call: Callable[..., Any]) -> Callable[..., Any]:
        def counted(*arguments: Any, **options: Any) -> Any:
            try:
                return call(*arguments, **options)
            except OSError as error:
                if error.errno in _ERROR_COUNTERS:
                    self._words[_ERROR_COUNTERS[error.errno]] += 1
                raise

        return counted

    def install(self) -> None:
        _rebind(vars(_real), self._wrappers)

    def uninstall(self) -> None:
        _rebind(self._wrappers, vars(_real))

    @contextmanager
    def _unobserved(self) -> Iterator[None]:
        self.uninstall()
        try:
            yield
        finally:
            self.install()

    # -- descriptors --------------------------------------------------------------------------------------------------

    def _open(self, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
        observed = self._observed_path(path, dir_fd)
        if observed is not None:
            if flags & os.O_CREAT and not observed.exists():
                if self._words[Word.DISK_FULL]:
                    self._refuse()
                self._before_name_change()
            elif flags & os.O_TRUNC:
                self._truncate(observed, 0)
        fd: int = _real.open(path, flags, mode, dir_fd=dir_fd)
        self._by_fd[fd] = None if observed is None else self._identify(fd)
        if flags & os.O_DSYNC:
            self._synchronous.add(fd)
        return fd

    def _close(self, fd: int) -> None:
        self._by_fd.pop(fd, None)
        self._synchronous.discard(fd)
        _real.close(fd)

    def _observed_path(self, path: Any, dir_fd: int | None = None) -> Path | None:
        """The absolute path, if it is in the agent's directory."""
        base = Path() if dir_fd is None else Path(f"/proc/self/fd/{dir_fd}")
        full = base / os.fsdecode(path)
        return self._directory / full.name if full.parent.resolve() == self._directory else None

    def _file_of(self, fd: int) -> _File | None:
        try:
            return self._by_fd[fd]
        except KeyError:
            return self._identify(fd)

    def _identify(self, fd: int) -> _File | None:
        path = self._observed_path(Path(f"/proc/self/fd/{fd}").readlink())
        if path is None or not path.is_file():
            return None
        inode = path.stat().st_ino
        if inode not in self._by_inode:
            self._by_inode[inode] = _File(self._ledger, inode, path)
        return self._by_inode[inode]

    # -- contents -----------------------------------------------------------------------------------------------------

    def _write(self, fd: int, data: bytes) -> int:
        file = self._file_of(fd)
        if file is None:
            return _real.write(fd, data)  # type: ignore[no-any-return]
        if _is_appending(fd):
            return self._pwrite(fd, data, os.lseek(fd, 0, os.SEEK_END))
        written = self._pwrite(fd, data, os.lseek(fd, 0, os.SEEK_CUR))
        os.lseek(fd, written, os.SEEK_CUR)
        return written

    def _pwrite(self, fd: int, data: bytes, offset: int) -> int:
        file = self._file_of(fd)
        if file is None or not data:
            return _real.pwrite(fd, data, offset)  # type: ignore[no-any-return]
        if self._words[Word.DISK_FULL]:
            data = self._part_that_fits(data)
        if offset < file.synced[DATA_END]:
            self._save_synced_content(file)
        began_ns = time.monotonic_ns()
        written: int = _real.pwrite(fd, data, offset)
        self._on_wait(began_ns, written)
        end = offset + written
        if end > file.size:
            file.size = end
        is_padding = not data[0] and not data_end_of(bytes(data))
        if end > file.data_end and not is_padding:
            file.data_end = end
        if fd in self._synchronous:
            self._sync(fd, _real.fdatasync)
        if self._words[Word.WATCHED] and not is_padding and not file.is_marker:
            self._on_append()
        return written

    def _part_that_fits(self, data: bytes) -> bytes:
        """A full disk takes half of one write, and refuses the next."""
        if self._has_written_short or len(data) == 1:
            self._has_written_short = False
            self._refuse()
        self._has_written_short = True
        return data[: len(data) // 2]

    def _refuse(self) -> NoReturn:
        raise OSError(errno.ENOSPC, "no space left on device (injected)")

    def _truncate(self, path: Any, length: int) -> None:
        if isinstance(path, int):
            self._ftruncate(path, length)
            return
        with Path(os.fsdecode(path)).open("r+b") as file:
            self._ftruncate(file.fileno(), length)

    def _ftruncate(self, fd: int, length: int) -> None:
        file = self._file_of(fd)
        if file is not None and length < file.synced[DATA_END]:
            self._save_synced_content(file)
        _real.ftruncate(fd, length)
        if file is not None:
            file.size = length
            file.data_end = min(file.data_end, length)

    def _save_synced_content(self, file: _File) -> None:
        if not file.has_copy:
            self._ledger.save_synced_content(file.inode, Path(f"/proc/self/fd/{file.fd}"))
            file.has_copy = True

    # -- syncs --------------------------------------------------------------------------------------------------------

    def _fsync(self, fd: Any) -> None:
        self._sync(fd if type(fd) is int else fd.fileno(), _real.fsync)

    def _fdatasync(self, fd: Any) -> None:
        self._sync(fd if type(fd) is int else fd.fileno(), _real.fdatasync)

    def _sync(self, fd: int, real_sync: Callable[[int], None]) -> None:
        file = self._file_of(fd)
        if file is None:
            began_ns = time.monotonic_ns()
            real_sync(fd)
            self._on_wait(began_ns, 0)
            if os.path.samestat(os.fstat(fd), self._directory_status):
                self._on_directory_synced()
            return
        words = self._words
        if words[Word.SLOW_SYNC_NS] or words[Word.FAIL_SYNCS] > words[Word.SYNCS_FAILED]:
            self._disturb_sync(file)
        size = os.lseek(file.fd, 0, os.SEEK_END)
        if size != file.size:  # it was changed through a file object
            file.size = file.data_end = size
        synced = file.synced
        began_ns = time.monotonic_ns()
        real_sync(fd)
        self._on_wait(began_ns, max(0, size - synced[SIZE], file.data_end - synced[DATA_END]))
        synced[SIZE] = size
        synced[DATA_END] = file.data_end
        if file.has_copy:
            self._ledger.before_path(file.inode).unlink()
            file.has_copy = False

    def _disturb_sync(self, file: _File) -> None:
        words = self._words
        if slow_ns := words[Word.SLOW_SYNC_NS]:
            began_ns = time.monotonic_ns()
            time.sleep(slow_ns / 1e9)
            if time.monotonic_ns() - began_ns >= slow_ns:
                words[Word.SYNCS_SLOWED] += 1
        if words[Word.FAIL_SYNCS] > words[Word.SYNCS_FAILED]:
            with self._unobserved():
                _, loss = cut_file(self._ledger, file.inode, Path(f"/proc/self/fd/{file.fd}"), "lost", lambda: 0.0)
            file.size = loss.size
            file.data_end = file.synced[DATA_END]
            raise OSError(errno.EIO, "input/output error (injected)")

    def _on_directory_synced(self) -> None:
        named = set(self._ledger.current_listing().values())
        for inode in self._by_inode.keys() - named:
            file = self._by_inode.pop(inode)
            _real.close(file.fd)
            self._by_fd.update((fd, None) for fd, other in list(self._by_fd.items()) if other is file)
        self._ledger.note_directory_synced()

    # -- names --------------------------------------------------------------------------------------------------------

    def _before_name_change(self) -> None:
        self._ledger.before_name_change()
        self._on_name_change()

    def _rename(self, src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        target = self._observed_path(dst, dst_dir_fd)
        if target is not None or self._observed_path(src, src_dir_fd) is not None:
            self._before_name_change()
        if target is not None and target.is_file():
            replaced = self._ledger.removed_path(target.stat().st_ino)
            if not replaced.exists():
                replaced.hardlink_to(target)
        _real.rename(src, dst, src_dir_fd=src_dir_fd, dst_dir_fd=dst_dir_fd)

    def _unlink(self, path: Any, *, dir_fd: int | None = None) -> None:
        observed = self._observed_path(path, dir_fd)
        if observed is None or not observed.is_file():
            _real.unlink(path, dir_fd=dir_fd)
            return
        self._before_name_change()
        removed = self._ledger.removed_path(observed.stat().st_ino)
        removed.unlink(missing_ok=True)
        _real.rename(observed, removed)

    _replace = _rename
    _remove = _unlink


def _is_appending(fd: int) -> bool:
    return bool(fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND)


def _rebind(old: dict[str, Any], new: dict[str, Any]) -> None:
    """Replace functions in ``os``, and wherever the agent's code has imported one of them by name."""
    vars(os).update(new)
    replacements = {id(old[name]): new[name] for name in old}
    for module_name, module in list(sys.modules.items()):
        if module_name.startswith("paxos_impl."):
            names = vars(module)
            names.update({name: replacements[id(value)] for name, value in names.items() if id(value) in replacements})
