"""`torture replay --trace`: prints a node's system calls as `strace -y` does."""

import errno
import os
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any

from harness.programs.virtual.disk.node_disk import DiskFile
from harness.programs.virtual.kernel.descriptors import UNLOGGED, UNLOGGED_SUCCESS
from harness.programs.virtual.kernel.tracee import Process, Thread, signed
from harness.programs.virtual.kernel.x86_64 import NAMES, RESULT
from harness.programs.virtual.messages import FOLDERS
from harness.programs.virtual.network.links import InetSocket
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.observing.previews import Previews
from harness.record.redaction.masking import CONTEXT_BYTES
from harness.record.redaction.secret_files import start_of

PREVIEW_BYTES = 80
MASKED_BYTES = 16_384
"""A buffer is searched this far for private keys."""
LONG_CALL_NS = 1_000_000
_AT_CWD = -100
_SIGNATURES = {
    "f": "close fsync fdatasync syncfs fstat fstatfs accept accept4 bind connect getsockname getpeername "
    "recvmsg epoll_wait epoll_pwait readv",
    "d": "exit exit_group alarm wait4",
    "fd": "ftruncate listen shutdown dup2 dup3 flock fcntl",
    "dd": "kill tkill",
    "ddd": "socket tgkill",
    "fdd": "setsockopt getsockopt",
    "fxdd": "fallocate",
    "frd": "read recvfrom",
    "fb": "write sendto",
    "fb_d": "pwrite64",
    "fv": "writev",
    "fv_d": "pwritev pwritev2",
    "fm": "sendmsg",
    "s": "mkdir unlink rmdir stat lstat execve statfs creat",
    "sd": "truncate",
    "so": "open",
    "ss": "rename link symlink",
    "fs": "mkdirat unlinkat newfstatat statx utimensat readlinkat",
    "fso": "openat",
    "fsfs": "renameat renameat2 linkat",
    "xdd": "futex",
    "t": "nanosleep",
    "ddt": "clock_nanosleep",
    "": "sched_yield sync pause",
}
"""Signature -> calls.

One letter per argument: d decimal, x hex, f descriptor, s string, o flags of open, t time, b bytes (their length
follows), r bytes that were read, v an array of buffers (their number follows), m a message header, _ skipped.
"""
_SIGNATURE_OF = {name: signature for signature, names in _SIGNATURES.items() for name in names.split()}
_OPEN_FLAGS = ("O_CREAT", "O_EXCL", "O_TRUNC", "O_APPEND", "O_SYNC", "O_DSYNC", "O_DIRECT", "O_DIRECTORY")
_RETURN_DESCRIPTOR = frozenset({"open", "openat", "creat", "accept", "accept4"})
_READS = frozenset({"read", "readv", "pread64"})
_AT_POSITION = frozenset({"read", "readv", "write", "writev"})
_NEVER_WAIT = frozenset(
    """
    read readv recvfrom recvmsg write writev sendto sendmsg open openat close stat lstat fstat newfstatat statx
    mkdir mkdirat unlink unlinkat rmdir rename renameat renameat2 ftruncate
    """.split()  # noqa: SIM905
)
"""Once the tracer has handled one of these, the kernel can execute it at once, so that its result can be printed."""
_INTERESTING = _NEVER_WAIT | frozenset(
    """
    pwrite64 pwritev pwritev2 fsync fdatasync sync syncfs msync truncate fallocate creat link linkat symlink flock
    bind listen connect accept accept4 shutdown execve kill exit_group
    """.split()  # noqa: SIM905
)
_NOISE = frozenset({"stat", "lstat", "fstat", "newfstatat", "statx"})
_IDLE_SIGNALS = (signal.SIGURG, signal.SIGALRM, signal.SIGPROF)


class CallPrinter:
    """Prints the given machines' signals, and their calls as they return.

    Unless ``everything`` is set, it leaves out waits, polls that find nothing, and reading files outside the disk.
    """

    def __init__(
        self, machines: tuple[str, ...], started_ns: Callable[[], int | None], previews: Previews, *, everything: bool
    ) -> None:
        self._machines = machines
        self._started_ns = started_ns
        self._previews = previews
        self._tails: dict[tuple[str, str, str], bytes] = {}
        """Machine, call and target -> the last bytes that it has moved, in which a secret may have begun."""
        self._everything = everything
        self._last_return_ns: dict[int, int] = {}

    def __call__(self, thread: Thread, arguments: tuple[int, ...], result: Any) -> None:
        if thread.machine.name not in self._machines:
            return
        now_ns = thread.machine.scheduler.now
        took_ns = now_ns - self._last_return_ns.get(thread.tid, now_ns)  # computing takes no time
        self._last_return_ns[thread.tid] = now_ns
        name = NAMES.get(thread.syscall, str(thread.syscall))
        if name == "execve":  # the memory that held its arguments may be gone
            self._print(thread, f"execve() = {_result_text(result)}")
            return
        if name in _READS:  # even if the call is not printed, the node may pass on what it reads
            with suppress(OSError):
                self._stand_in(thread, signed(arguments[0]))
        if not self._everything and not _is_interesting(thread, name, arguments):
            return
        before = self._arguments(thread, name, arguments, None)  # close(2) is about to invalidate its descriptor
        result = _real_result(thread, name, result)
        if result == -errno.EAGAIN and not self._everything:
            return
        shown = self._arguments(thread, name, arguments, result) if "r" in _SIGNATURE_OF.get(name, "") else before
        text = f"{name}({shown}) = {_result_text(result)}"
        if name in _RETURN_DESCRIPTOR and isinstance(result, int) and result >= 0:
            text += _target(thread, result)
        text += _offset_text(thread, name, arguments[0], result)
        self._print(thread, text + (f" <took {took_ns / 1e9:.3f} s>" if took_ns >= LONG_CALL_NS else ""))

    def signal(self, thread: Thread, number: int) -> None:
        if thread.machine.name in self._machines and (self._everything or number not in _IDLE_SIGNALS):
            self._print(thread, f"signal {number} ({signal.strsignal(number)})")

    def killed(self, process: Process) -> None:
        """Print the calls that the process will never finish, and then the signal."""
        if process.machine.name not in self._machines:
            return
        for thread in process.threads:
            name = NAMES.get(thread.syscall, "")
            if not thread.waits:
                continue
            with suppress(OSError, ValueError):
                _number, *registers = thread.proc_file("syscall").split()
                arguments = tuple(int(register, 16) for register in registers[:6])
                if self._everything or _is_interesting(thread, name, arguments):
                    waited_s = (thread.machine.scheduler.now - self._last_return_ns.get(thread.tid, 0)) / 1e9
                    shown = self._arguments(thread, name, arguments, None)
                    self._print(thread, f"{name}({shown}) <unfinished after {waited_s:.3f} s>")
        self.signal(process.threads[0], signal.SIGKILL)

    def _print(self, thread: Thread, text: str) -> None:
        machine = thread.machine
        started_ns = self._started_ns()
        time = "start-up" if started_ns is None else f"{(machine.scheduler.now - started_ns) / 1e9:.6f}"
        print(f"{time:>10} {machine.name} [{thread.tid}] {text}")

    def _arguments(self, thread: Thread, name: str, arguments: Sequence[int], result: object) -> str:
        pairs = zip(_SIGNATURE_OF.get(name, "xxx"), pairwise((*arguments, 0)), strict=False)
        fd = signed(arguments[0])
        return ", ".join(self._argument(thread, fd, kind, *pair, result) for kind, pair in pairs if kind != "_")

    def _argument(self, thread: Thread, fd: int, kind: str, value: int, following: int, result: object) -> str:
        """Format an argument by its letter in ``_SIGNATURES``. ``following`` is the next one, such as a length.

        ``fd`` is the call's first argument.
        """
        with suppress(OSError):
            match kind:
                case "f":
                    named = signed(value)
                    return "AT_FDCWD" if named == _AT_CWD else f"{named}{_target(thread, named)}"
                case "s":
                    return repr(self._previews.mask.data(thread.read_path(value))).removeprefix("b")
                case "o":
                    return _open_flags(value)
                case "b":
                    return f"{self._bytes(thread, fd, [(value, following)])}, {following}"
                case "r":
                    return self._bytes(thread, fd, [(value, max(0, result))]) if isinstance(result, int) else "…"
                case "v":
                    return self._bytes(thread, fd, thread.read_spans(value, signed(following)))
                case "m":
                    ((vector, count),) = thread.read_spans(value + 16, 1)  # msg_iov and msg_iovlen
                    return self._bytes(thread, fd, thread.read_spans(vector, count))
                case "t":
                    return f"{thread.read_ns(value) / 1e9:g} s"
        return str(signed(value)) if kind == "d" else hex(value & 2**64 - 1)

    def _bytes(self, thread: Thread, fd: int, spans: list[tuple[int, int]]) -> str:
        data = thread.gather([(address, min(size, MASKED_BYTES)) for address, size in spans])
        if stand_in := self._stand_in(thread, fd, data) if data else None:
            return repr(stand_in).removeprefix("b")
        stream = (thread.machine.name, NAMES.get(thread.syscall, ""), _target(thread, fd))
        tail = self._tails.get(stream, b"")
        self._tails[stream] = (tail + data)[-CONTEXT_BYTES:]
        shown = self._previews.of_data(tail + data, len(tail), len(tail) + PREVIEW_BYTES)
        return repr(shown).removeprefix("b") + ("…" if len(data) > PREVIEW_BYTES else "")

    def _stand_in(self, thread: Thread, fd: int, data: bytes = b"") -> bytes | None:
        """The placeholder for the content of a secret file. ``data``: what is about to be written to an empty one."""
        link = Path(f"/proc/{thread.tid}/fd/{fd}")
        path = os.fspath(link.readlink())
        if not path.startswith("/") or path.startswith(("/dev/", "/proc/", "/sys/")):
            return None
        return self._previews.stand_in_for(path, lambda: start_of(link) or data)


def _is_interesting(thread: Thread, name: str, arguments: Sequence[int]) -> bool:
    """Whether the call moves data or changes the disk, a connection or a process."""
    if name not in _INTERESTING or name in _NOISE:
        return False
    if name in ("open", "openat"):
        address, flags = arguments[1:3] if name == "openat" else arguments[:2]
        with suppress(OSError):
            path = thread.read_path(address)
            is_on_disk = not path.startswith(b"/") or path.startswith(bytes(FOLDERS))
            return is_on_disk or bool(flags & os.O_ACCMODE)
    if name in ("read", "readv", "close", "write"):
        target = _target(thread, signed(arguments[0]))
        is_output = name == "write" and arguments[0] in (1, 2)
        return is_output or not target.startswith(("</", "<pipe", "<anon_inode"))
    return True


def _real_result(thread: Thread, name: str, result: object) -> object:
    """A pending trigger may kill the node before the kernel executes the call, so its result stays unknown then."""
    if result is UNLOGGED_SUCCESS:
        return 0
    is_left_to_kernel = result is None or result is UNLOGGED
    if thread.notification is None:
        return thread.registers[RESULT]
    if is_left_to_kernel and name in _NEVER_WAIT and not thread.machine.scheduler.events:
        return thread.execute_call()
    return result


def _result_text(result: object) -> str:
    if not isinstance(result, int):
        return "?"
    if result < 0:
        return errno.errorcode.get(-result, "interrupted")
    return str(result)


def _target(thread: Thread, fd: int) -> str:
    """Such as ``<wal/0.log>`` for a file on the node's disk, or ``<TCP :7000 to n2:32770>``."""
    try:
        link = Path(f"/proc/{thread.tid}/fd/{fd}")
        target = os.fspath(link.readlink())
        status = link.stat() if target.startswith("socket:") else None
        file = status and thread.machine.known_files.get((status.st_dev, status.st_ino))
    except OSError:
        return ""
    if isinstance(file, InetSocket):
        return f"<{_socket_text(file)}>"
    folder = f"{FOLDERS / thread.machine.name}"
    if target == folder or target.startswith(f"{folder}/"):
        target = target.removeprefix(folder).removeprefix("/") or "."
    return f"<{ascii(target.partition(':[')[0])[1:-1]}>"


def _socket_text(sock: InetSocket) -> str:
    text = f"{'TCP' if isinstance(sock, TcpSocket) else 'UDP'} :{sock.local_port}"
    if sock.remote is None:
        return text
    ip, port = sock.remote
    peer = sock.network.machines.get(ip)
    return f"{text} to {peer.name if peer else ip}:{port}"


def _offset_text(thread: Thread, name: str, fd: int, result: object) -> str:
    file = thread.process.files.get(signed(fd))
    if name not in _AT_POSITION or not isinstance(file, DiskFile) or not isinstance(result, int) or result < 0:
        return ""
    return f" <at offset {os.lseek(file.own_fd, 0, os.SEEK_CUR) - result}>"


def _open_flags(flags: int) -> str:
    names = [("O_RDONLY", "O_WRONLY", "O_RDWR", "3")[flags & os.O_ACCMODE]]
    names += [name for name in _OPEN_FLAGS if flags & getattr(os, name) == getattr(os, name)]
    if "O_SYNC" in names:  # it includes the bit of O_DSYNC
        names.remove("O_DSYNC")
    return "|".join(names)
