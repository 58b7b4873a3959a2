"""Three of the library's TCP servers on the loopback interface, behind the interface of ``paxos_impl.Cluster``."""

import fcntl
import multiprocessing
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Self
from unittest.mock import patch

import paxos_impl
from harness.paxos.meters.proxy import Proxy

NODES = ("r0", "r1", "r2")
POLL_S = 0.02


class TcpCluster:
    """With a ``proxy_seed``, all connections go through ``proxy``.

    ``prepare`` gets each server's address, all addresses and its directory, before the server first starts.
    """

    def __init__(
        self,
        machine: Any,
        *,
        directory: str,
        settings: Any,
        proxy_seed: int | None = None,
        prepare: Callable[[str, list[str], Path], None] = lambda *_: None,
    ) -> None:
        self.machine = machine
        self._directory = Path(directory)
        self._settings = settings
        self._failures: list[str] = []
        self.proxy: Proxy | None = None
        with ExitStack() as stack:
            public = [stack.enter_context(_listener(number)) for number in range(len(NODES))]
            self.addresses = dict(zip(NODES, map(_address_of, public), strict=True))
            self._own_addresses = self.addresses
            if proxy_seed is not None:
                with ExitStack() as private_stack:
                    private = [private_stack.enter_context(_listener(number)) for number in range(len(NODES))]
                    self._own_addresses = dict(zip(NODES, map(_address_of, private), strict=True))
                    targets = [listener.getsockname() for listener in private]
                self.proxy = Proxy(dict(zip(public, targets, strict=True)), proxy_seed)
        self.processes: dict[str, BaseProcess] = {}
        self._own_home = patch.dict(os.environ, PAXOS_HOME=str(self._directory / "home"))
        self._own_home.start()
        for name in NODES:
            prepare(self.addresses[name], list(self.addresses.values()), self._directory / name)
            self._start(name)

    def client(self, timeout_s: float) -> Any:
        return paxos_impl.connect(list(self.addresses.values()), timeout_s=timeout_s)

    def async_client(self, timeout_s: float) -> Any:
        return paxos_impl.connect_async(list(self.addresses.values()), timeout_s=timeout_s)

    def start_newcomer(self) -> str:
        """Start a server that is no member yet, and return its address."""
        number = len(self.addresses)
        name = f"r{number}"
        with _listener(number) as listener:
            self.addresses[name] = self._own_addresses[name] = _address_of(listener)
        self._start(name)
        return self.addresses[name]

    def kill(self, name: str) -> None:
        process = self.processes[name]
        process.kill()
        process.join()
        _wait_until_unlocked(self._directory / name)
        if process.exitcode not in (0, -signal.SIGKILL, -signal.SIGTERM):
            *_, last_words = ["", *self._log_of(name).read_text(errors="replace").strip().splitlines()]
            self._failures.append(f"the TCP server {name} has exited after printing {last_words!r}")

    def stop_all(self, timeout_s: float) -> None:
        """Let the servers save their state and exit."""
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            process.join(timeout_s)

    def restart(self, name: str, *, join: bool = False) -> None:
        self.kill(name)
        self._start(name, join=join)

    def wait_until_listening(self, name: str, timeout_s: float) -> None:
        """It also returns if the server has stopped or the time is up, which the caller's next request will show."""
        host, _, port = self._own_addresses[name].rpartition(":")
        until_s = time.monotonic() + timeout_s
        while self.processes[name].is_alive() and time.monotonic() < until_s:
            with suppress(OSError), socket.create_connection((host, int(port)), timeout_s):
                return
            time.sleep(POLL_S)

    def sockets(self) -> dict[str, int]:
        """How many each server has open."""
        return {name: len(_sockets_of(process.pid)) for name, process in self.processes.items()}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Raises NodeFailed if a server has stopped on its own, since that explains any other error."""
        for name in self.processes:
            self.kill(name)
        if self.proxy is not None:
            self.proxy.close()
        self._own_home.stop()
        if self._failures:
            raise paxos_impl.NodeFailed(self._failures[0])

    def _log_of(self, name: str) -> Path:
        return self._directory / f"{name}.log"

    def _start(self, name: str, *, join: bool = False) -> None:
        founders = [self.addresses[founder] for founder in NODES]
        options = {"settings": self._settings, "listen": self._own_addresses[name], "join": join or name not in NODES}
        self.processes[name] = multiprocessing.get_context("fork").Process(
            target=_serve,
            args=(self._log_of(name), self.machine, self.addresses[name], founders, self._directory / name),
            kwargs=options,
            daemon=True,
        )
        self.processes[name].start()


def _serve(log: Path, *arguments: Any, **options: Any) -> None:
    """A forked server must not keep the clients' connections open, so their descriptors become the log too."""
    with log.open("ab") as file:
        for descriptor in (sys.stdout.fileno(), sys.stderr.fileno(), *_sockets_of(os.getpid())):
            os.dup2(file.fileno(), descriptor)
    paxos_impl.serve(*arguments, **options)


def _wait_until_unlocked(directory: Path) -> None:
    """A process that a killed server has just forked holds its lock and its port for a moment."""
    with suppress(FileNotFoundError):
        descriptor = os.open(directory, os.O_RDONLY)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        os.close(descriptor)


def _sockets_of(pid: int | None) -> list[int]:
    sockets = []
    for descriptor in Path(f"/proc/{pid}/fd").glob("*"):
        with suppress(OSError):  # it has been closed meanwhile
            if descriptor.readlink().name.startswith("socket:"):
                sockets.append(int(descriptor.name))
    return sockets


def _listener(number: int) -> socket.socket:
    """Each server of each run has a loopback address of its own, so that nothing takes a stopped server's port."""
    high, middle, low = os.getpid().to_bytes(3)
    return socket.create_server((f"127.{1 + high * len(NODES) + number}.{middle}.{low}", 0))


def _address_of(listener: socket.socket) -> str:
    host, port = listener.getsockname()
    return f"{host}:{port}"
