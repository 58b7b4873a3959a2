"""Shared code for the real-time backends' launchers.

A launcher is a small process that forks and reaps a run's processes.

It is separate from the harness because the kernel's parent-death signal is tied to the forking *thread*, and because
forking the large harness would be slow. The two exchange requests and notices over one SOCK_SEQPACKET pair. The kernel
attaches the sender's pid to every notice, because a process in a pid namespace does not know its pid on the host.
"""

import os
import select
import socket
import subprocess
from abc import ABC, abstractmethod
from array import array
from collections.abc import Sequence
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable
from typing import IO

from harness.backends.exits import check_not_killed
from harness.backends.python_command import python
from harness.host.children import wait_or_kill
from harness.host.syscalls import memfd_create

MESSAGE_BYTES_MAX = 1 << 16
LONG = b"long"
"""Sent in place of an oversized request.

The request itself is then in a file, which is passed as the last descriptor.
"""
FDS_MAX = 250
"""The number of descriptors that one request can carry. The kernel's limit is 253."""
_ANCILLARY_BYTES = 2 * socket.CMSG_SPACE(3 * array("i").itemsize)
"""Room for the sender's credentials, which are three integers, and for as many descriptors."""


class LauncherHandle(ABC):
    """The harness's handle on a launcher, which is started as ``python -m MODULE CONTROL_FD FDS... PARENT_PID``."""

    exit_s: float
    """How long the launcher may take to exit."""

    def __init__(self, module: str, fds: Sequence[int] = (), output: IO[bytes] | None = None) -> None:
        self.control, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.control.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        with far:
            passed = (far.fileno(), *fds)
            command = [*python(module), *map(str, passed), str(os.getpid())]
            self.process = subprocess.Popen(
                command, pass_fds=passed, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
            )

    @abstractmethod
    def _on_notice(self, data: bytes, pid: int, fds: Sequence[int]) -> None: ...

    @abstractmethod
    def _error(self, how_it_ended: str) -> Exception:
        """Return the exception to raise when the launcher is gone."""

    def listen(self) -> None:
        """Read all pending notices without waiting."""
        while wait_readable([self.control], 0):
            try:
                data, extra, _, _ = self.control.recvmsg(MESSAGE_BYTES_MAX, _ANCILLARY_BYTES)
            except ConnectionResetError:  # it exited with requests unread, but its earlier notices still arrive
                continue
            if not data:
                raise self._error(self._how_it_ended())
            attached = {kind: array("i", value) for _, kind, value in extra}
            pid, _user, _group = attached[socket.SCM_CREDENTIALS]
            self._on_notice(data, pid, attached.get(socket.SCM_RIGHTS, ()))

    def _send(self, data: bytes, fds: Sequence[int] = ()) -> None:
        poll = select.poll()
        poll.register(self.control, select.POLLIN | select.POLLOUT)
        while not any(events & select.POLLOUT for _, events in poll.poll()):
            self.listen()  # the launcher may be blocked on sending a notice
        try:
            send_request(self.control, data, fds)
        except BrokenPipeError, ConnectionResetError:
            raise self._error(self._how_it_ended()) from None

    def close(self) -> None:
        """Kill all processes of the run, and wait until they are gone."""
        self.control.close()
        wait_or_kill(self.process, self.exit_s)

    def _how_it_ended(self) -> str:
        """Raises RunDisturbed if the launcher was killed."""
        try:
            code = self.process.wait(self.exit_s)
        except subprocess.TimeoutExpired:
            return "it has closed its socket"
        if code >= 0:
            return f"its exit code is {code}"
        check_not_killed("the process that starts the nodes", code)
        return f"it died of signal {-code}"


def send_request(channel: socket.socket, data: bytes, fds: Sequence[int] = ()) -> None:
    """Raises BrokenPipeError or ConnectionResetError if the other end is closed."""
    if len(data) <= MESSAGE_BYTES_MAX:
        socket.send_fds(channel, [data], fds)
        return
    with os.fdopen(memfd_create("request"), "w+b") as file:
        file.write(data)
        file.seek(0)
        socket.send_fds(channel, [LONG], (*fds, file.fileno()))


def receive_request(channel: socket.socket) -> tuple[bytes, list[int]]:
    """Return the next request and its descriptors. The request is empty when the other end is closed."""
    try:
        data, fds, _, _ = socket.recv_fds(channel, MESSAGE_BYTES_MAX, FDS_MAX)
    except ConnectionResetError:  # it was closed with notices unread
        return b"", []
    for fd in fds:
        os.set_inheritable(fd, False)
    if data == LONG:
        with os.fdopen(fds.pop(), "rb") as file:
            data = file.read()
    return data, fds


def send_notice(channel: socket.socket, data: bytes, fds: Sequence[int] = ()) -> None:
    with suppress(BrokenPipeError, ConnectionResetError):  # the harness is gone, which the next receive reports
        socket.send_fds(channel, [data], fds)
