"""The harness's handle on a tracer. Tracers come from a launcher process (``tracer.py``) that lives as long as this one."""

from __future__ import annotations

import atexit
import os
import pickle
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from harness.backends.contract import BackendError, CannotRun
from harness.backends.python_command import ROOT
from harness.backends.virtual import x86_64
from harness.backends.virtual.messages import Binary, Failure, Points, Reply, Setup

USE_BOXES = "Run it in real time instead: torture run --system …"
LAUNCH_S, GONE_S = 60, 2.0
LAUNCHERS_MAX = 4
_WITHOUT_RANDOM_ADDRESSES = (
    "import ctypes, os, sys; ctypes.CDLL(None).personality(0x40000); os.execv(sys.argv[1], sys.argv[1:])"
)
_LAUNCH = (
    "import os, socket, sys, time; began_s = time.time(); sys.path[:] = {places!r}; "
    "from harness.backends.virtual.tracer import launch_tracers; "
    "launch_tracers(socket.socket(fileno=os.dup(0)), {packages!r}, began_s)"
)
_launchers: dict[tuple[int, str], tuple[subprocess.Popen[bytes], socket.socket]] = {}
_lock = threading.Lock()


def _launcher(packages: tuple[str, ...]) -> socket.socket:
    places = [os.path.abspath(place) for place in sys.path if place and Path(place).exists()]  # noqa: PTH100
    preloaded = [name for name in packages if name != "antithesis"]  # it chooses its output file when it is imported
    code = _LAUNCH.format(places=places if str(ROOT) in places else [*places, str(ROOT)], packages=preloaded)
    key = (os.getpid(), code)
    with _lock:
        if key in _launchers and _launchers[key][0].poll() is not None:
            _launchers.pop(key)[1].close()
        if key not in _launchers:
            stop_launchers(keep=LAUNCHERS_MAX - 1)
            near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            kept = {
                name: os.environ[name]
                for name in ("HOME", "USER", "LD_LIBRARY_PATH", "PYTHONHOME")
                if name in os.environ
            }
            environment = kept | {"PYTHONHASHSEED": "0", "LANG": "C.UTF-8", **x86_64.HIDE_RDRAND_FROM_OPENSSL}
            environment["GLIBC_TUNABLES"] = "glibc.pthread.rseq=0"  # the clients' threads could not register
            command = [sys.executable, "-S", "-P", "-c", _WITHOUT_RANDOM_ADDRESSES, sys.executable, "-P", "-c", code]
            with far:
                process = subprocess.Popen(
                    command, stdin=far.fileno(), stdout=subprocess.DEVNULL, env=environment, cwd="/", process_group=0
                )
            _launchers[key] = (process, near)
        return _launchers[key][1]


@atexit.register
def stop_launchers(keep: int = 0) -> None:
    """The oldest ones of this process, and with them their tracers."""
    ours = [key for key in _launchers if key[0] == os.getpid()]
    for key in ours[: max(0, len(ours) - keep)]:
        process, requests = _launchers.pop(key)
        requests.close()
        process.kill()
        process.wait()


class Tracer:
    """``packages``: what the clients import."""

    def __init__(self, packages: tuple[str, ...]) -> None:
        self._socket, far = socket.socketpair()
        self._line = Connection(os.dup(self._socket.fileno()))
        self._beats, beating = os.pipe()
        self._process = -1
        self.answer: Callable[[Binary, Path], Points | None] = lambda binary, tracer_root: None
        self.heartbeats = 0
        """Grows while the tracer is busy with a call and gets on with it."""
        try:
            socket.send_fds(
                _launcher(packages), [b"!"], [far.fileno(), beating, sys.__stdout__.fileno() if sys.__stdout__ else 2]
            )
        finally:
            far.close()
            os.close(beating)

    def begin(self, setup: Setup) -> None:
        """Raises CannotRun or BackendError, as all calls do."""
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        while not poll.poll(1000) and self.heartbeats < LAUNCH_S:  # a new launcher first imports the clients' packages
            self.heartbeats += 1
        if self._socket.recv(1, socket.MSG_PEEK) != b"!":
            self._receive()
        self._process = socket.recv_fds(self._socket, 1, 1)[1][0]
        self._line.send(setup)

    def call(self, name: str, *arguments: Any, descriptor: int | None = None) -> Reply:
        with suppress(OSError):  # if it has ended, its last message says why
            self._line.send_bytes(pickle.dumps((name, arguments)))
            if descriptor is not None:
                socket.send_fds(self._socket, [b"!"], [descriptor])
        return self._receive()

    def _receive(self) -> Reply:
        while isinstance(reply := self._next_message(), Binary):
            self._line.send(self.answer(reply, Path(f"/proc/{self.pid}/root")))
        if isinstance(reply, Reply):
            return reply
        if reply.over_limit:
            raise CannotRun(reply.text)
        if reply.unsupported:
            raise CannotRun(f"this program cannot run in virtual time: {reply.text}. {USE_BOXES}")
        raise BackendError(f"the tracer has failed:\n{reply.text}")

    def _next_message(self) -> Reply | Failure | Binary:
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        poll.register(self._beats, select.POLLIN)
        while all(fd == self._beats for fd, _ in poll.poll()) and os.read(self._beats, 4096):
            self.heartbeats += 1
        try:
            message: Reply | Failure | Binary = pickle.loads(self._line.recv_bytes())
        except (EOFError, OSError):
            raise BackendError("the tracer has died without a message") from None
        return message

    @property
    def pid(self) -> int:
        with open(f"/proc/self/fdinfo/{self._process}") as info:  # noqa: PTH123
            return int(info.read().partition("Pid:")[2].split()[0])

    def kill(self) -> None:
        """The kernel then kills every process in its namespace."""
        with suppress(OSError):
            signal.pidfd_send_signal(self._process, signal.SIGKILL)

    def close(self) -> None:
        self.kill()
        self._line.close()
        self._socket.close()
        os.close(self._beats)
        if self._process >= 0:
            gone = select.poll()
            gone.register(self._process, select.POLLIN)
            gone.poll(GONE_S * 1000)
            os.close(self._process)
            self._process = -1
