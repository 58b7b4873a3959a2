"""The hooks' side of ``Node.exec``.

The caller hands the backend five descriptors (``Channels``). The backend starts the program on the node, and writes its
exit code to ``status`` as one byte. It closes ``status`` without a code if the node is down, and kills the program if
the caller closes the other end first.

A request with ``typed`` starts nothing. Its text goes to the standard input of the node's own program.
"""

import os
import selectors
import socket
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from typing import NamedTuple

import msgspec

from harness.errors import UserError
from harness.host.syscalls import memfd_create

OUTPUT_BYTES_MAX = 16 << 20
CHUNK_BYTES = 1 << 20
TYPED = 0
STILL_UNREAD = 1
"""The codes for a request with ``typed``."""


class ExecRequest(msgspec.Struct, frozen=True):
    node: int
    command: tuple[str, ...]
    environment: dict[str, str]
    """Variables in addition to those of the node's program."""
    user: str | None
    typed: bytes = b""


class Channels(NamedTuple):
    request: int
    stdin: int
    stdout: int
    stderr: int
    status: int

    @property
    def streams(self) -> tuple[int, int, int]:
        return self.stdin, self.stdout, self.stderr

    def read_request(self) -> ExecRequest:
        data = os.pread(self.request, os.fstat(self.request).st_size, 0)
        return msgspec.msgpack.decode(data, type=ExecRequest)


_submit: Callable[[Channels], object] | None = None


def connect(submit: Callable[[Channels], object]) -> None:
    """Enable ``Node.exec`` in this process. ``submit`` passes copies of the descriptors to the backend."""
    global _submit
    _submit = submit


def make_request(
    node: int, command: str | Sequence[object], env: Mapping[str, object], user: str | None
) -> ExecRequest:
    if not command:
        raise ValueError('node.exec() needs a command, such as ["redis-cli", "ping"]')
    words = ("/bin/sh", "-c", command) if isinstance(command, str) else tuple(map(str, command))
    environment = {str(name): str(value) for name, value in env.items()}
    return ExecRequest(node, words, environment, None if user is None else str(user))


def run(name: str, request: ExecRequest, stdin: bytes, timeout_s: float) -> subprocess.CompletedProcess[str]:
    """Run a program on the node called ``name``. See ``Node.exec``."""
    if _submit is None:
        raise UserError(
            "node.exec() works only in clients and in hooks that run while the nodes do, such as setup(), ready() and "
            "actions; to run a command before a node starts, use prepare()"
        )
    with ExitStack() as stack:
        stdout, far_stdout = os.pipe()
        stderr, far_stderr = os.pipe()
        status, far_status = (end.detach() for end in socket.socketpair())
        for fd in (stdout, stderr, status):
            stack.callback(os.close, fd)
        encoded = msgspec.msgpack.encode(request)
        channels = Channels(_file_with(encoded), _file_with(stdin), far_stdout, far_stderr, far_status)
        try:
            _submit(channels)
        finally:
            for fd in channels:
                os.close(fd)
        received = {fd: bytearray() for fd in (stdout, stderr, status)}
        ended = _receive(received, status, timeout_s)
    output, errors = (received[fd].decode(errors="replace") for fd in (stdout, stderr))
    if not ended:
        raise subprocess.TimeoutExpired(request.command, timeout_s, output, errors)
    if not received[status]:
        program = request.command[0] if request.command else "the request"
        raise ConnectionError(f"{program} cannot run on {name}, because the node is down")
    return subprocess.CompletedProcess(request.command, received[status][0], output, errors)


def _file_with(data: bytes) -> int:
    fd = memfd_create("exec")
    os.pwrite(fd, data, 0)
    return fd


def _receive(received: dict[int, bytearray], status: int, timeout_s: float) -> bool:
    """Read the descriptors until the program has ended, and return whether it did so in time.

    The streams may stay open longer, if it has left a process in the background.
    """
    deadline_s = time.monotonic() + timeout_s
    ended = False
    with selectors.PollSelector() as selector:
        for fd in received:
            selector.register(fd, selectors.EVENT_READ)
        while time.monotonic() < deadline_s:
            ready = selector.select(0 if ended else deadline_s - time.monotonic())
            for key, _ in ready:
                data = os.read(key.fd, CHUNK_BYTES)
                received[key.fd] += data
                if len(received[key.fd]) > OUTPUT_BYTES_MAX:
                    raise ValueError(f"node.exec(): the program printed more than {OUTPUT_BYTES_MAX >> 20} MB")
                if not data:
                    selector.unregister(key.fd)
            if ended:
                break
            ended = any(key.fd == status for key, _ in ready)  # one more round reads the last output
    return ended
