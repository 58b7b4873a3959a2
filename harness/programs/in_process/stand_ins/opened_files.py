"""``_io``. Only the raw file is new. The buffers and the text layer are CPython's, so a kill loses what is not flushed."""

import _io
import errno
import io
import os
import stat
from collections.abc import Buffer, Callable
from functools import partial
from types import ModuleType
from typing import Any

from harness.programs.in_process.core.cpython import address_of
from harness.programs.in_process.core.interpreter import Active
from harness.programs.in_process.core.threads import Thread, cpu
from harness.programs.in_process.stand_ins import descriptors
from harness.programs.in_process.stand_ins.building import like, stand_in
from harness.programs.in_process.stand_ins.names import open_
from harness.programs.virtual.kernel.x86_64 import NUMBERS

_FLAGS = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "a": os.O_CREAT | os.O_APPEND, "x": os.O_CREAT | os.O_EXCL}
_CHUNK_BYTES = 1 << 20
_FUTEX = NUMBERS["futex"]


class FileIO(_io._RawIOBase):
    _fd = -1
    closed = True
    """It is no property, because the buffers read it several times for each write."""

    def __init__(
        self, file: Any, mode: str = "r", closefd: bool = True, opener: Callable[[Any, int], int] | None = None
    ) -> None:
        letter = mode.replace("b", "", 1).replace("+", "", 1)
        if letter not in _FLAGS:
            raise ValueError("must have exactly one of create/read/write/append mode")
        self._reads = letter == "r" or "+" in mode
        self._writes = letter != "r" or "+" in mode
        self._interpreter = Active.interpreter
        self.name = file if isinstance(file, int) else os.fspath(file)
        self.mode = f"{letter}b{'+' if '+' in mode else ''}"
        self.closefd = closefd
        access = os.O_RDWR if "+" in mode else int(self._writes)
        flags = _FLAGS[letter] | access | os.O_CLOEXEC
        opener = opener or partial(open_, mode=0o666)
        fd = file if isinstance(file, int) else opener(self.name, flags)
        opened = cpu.thread.process.file(fd)
        self._fd = fd
        self.closed = False
        if stat.S_ISDIR(opened.status().st_mode):
            raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), self.name)
        if letter == "a" and not opened.can_be_polled:
            opened.move(0, os.SEEK_END)

    def fileno(self) -> int:
        if self._fd < 0:
            raise ValueError("I/O operation on closed file")
        return self._fd

    def close(self) -> None:
        fd, self._fd = self._fd, -1
        self.closed = True
        if fd >= 0 and self.closefd and self._interpreter is Active.interpreter:
            descriptors.close(fd)

    def _dealloc_warn(self, source: object) -> None:
        """A buffer calls it when it is dropped. Python ignores its ResourceWarning by default."""

    def __repr__(self) -> str:
        details = "[closed]" if self.closed else f"name={self.name!r} mode={self.mode!r} closefd={self.closefd}"
        return f"<_io.FileIO {details}>"

    def flush(self) -> None:
        if self._fd < 0:
            raise ValueError("I/O operation on closed file.")

    def readable(self) -> bool:
        self.fileno()
        return self._reads

    def writable(self) -> bool:
        self.fileno()
        return self._writes

    def seekable(self) -> bool:
        return not cpu.thread.process.file(self.fileno()).can_be_polled

    def isatty(self) -> bool:
        return cpu.thread.process.file(self.fileno()).is_terminal

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return cpu.thread.process.file(self.fileno()).move(offset, whence)

    def truncate(self, size: int | None = None) -> int:
        if not self.writable():
            raise io.UnsupportedOperation("File not open for writing")
        size = self.tell() if size is None else size
        descriptors.ftruncate(self.fileno(), size)
        return size

    def readinto(self, buffer: Buffer) -> int | None:
        if not self._reads:
            raise io.UnsupportedOperation("File not open for reading")
        try:
            return descriptors.readinto(self.fileno(), buffer)
        except BlockingIOError:
            return None

    def readall(self) -> Any:
        data = b""
        try:
            while more := descriptors.read(self.fileno(), _CHUNK_BYTES):
                data += more
        except BlockingIOError:
            return data or None
        return data

    def write(self, data: Buffer) -> int | None:
        if not self._writes or self._fd < 0:
            self.fileno()
            raise io.UnsupportedOperation("File not open for writing")
        if isinstance(data, str):
            raise TypeError("a bytes-like object is required, not 'str'")
        try:
            return descriptors.write(self._fd, data)
        except BlockingIOError:
            return None


def _exclusive(method: Callable[..., Any]) -> Callable[..., Any]:
    """CPython's own lock would take a second greenlet for a recursive call of the one real thread, and raise."""

    def call(self: Any, *arguments: Any) -> Any:
        thread = cpu.thread
        if self._user is not None:
            if self._user is thread:
                return method(self, *arguments)
            _await_turn(self, thread)
        self._user = thread
        try:
            return method(self, *arguments)
        finally:
            self._user = None
            for waiter in self._waiters:
                waiter.scheduler.wake(waiter)

    return call


def _await_turn(buffer: Any, thread: Thread) -> None:
    buffer._waiters = buffer._waiters or []
    thread.syscall = _FUTEX
    while buffer._user is not None:
        thread.wait_in(buffer._waiters, None)


def _buffered(real: type) -> Any:
    names = "read read1 readinto readinto1 readline peek write flush seek truncate close __next__".split()  # noqa: SIM905
    methods = {name: _exclusive(vars(real)[name]) for name in names if name in vars(real)}
    return like(real, type(real.__name__, (real,), methods | {"_user": None, "_waiters": ()}))


BufferedReader = _buffered(_io.BufferedReader)
BufferedWriter = _buffered(_io.BufferedWriter)
BufferedRandom = _buffered(_io.BufferedRandom)


def open_file(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Callable[[Any, int], int] | None = None,
) -> Any:
    is_text = "b" not in mode
    if not is_text and ("t" in mode or (encoding, errors, newline) != (None, None, None)):
        raise ValueError("binary mode doesn't take an argument for text")
    if is_text and buffering == 0:
        raise ValueError("can't have unbuffered text I/O")
    raw = FileIO(file, mode.replace("t", "", 1), closefd, opener)
    if buffering == 0:
        return raw
    buffered = BufferedWriter if raw.writable() else BufferedReader
    if "+" in mode:
        buffered = BufferedRandom
    opened: Any = buffered(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if is_text:
        by_lines = buffering == 1 or (buffering < 0 and raw.isatty())
        opened = io.TextIOWrapper(opened, encoding or "utf-8", errors, newline, by_lines)
        vars(opened)["mode"] = mode
    if raw.writable():
        Active.interpreter.writers[address_of(opened)] = opened
    return opened


def io_module() -> ModuleType:
    simulated = {
        "FileIO": like(_io.FileIO, FileIO),
        "BufferedReader": BufferedReader,
        "BufferedWriter": BufferedWriter,
        "BufferedRandom": BufferedRandom,
        "open": open_file,
        "open_code": lambda path: open_file(path, "rb"),
    }
    in_memory = "BufferedRWPair BytesIO StringIO TextIOWrapper IncrementalNewlineDecoder text_encoding"
    return stand_in(_io, simulated, keep=f"{in_memory} _IOBase _RawIOBase _BufferedIOBase _TextIOBase")
