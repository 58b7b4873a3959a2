"""Three of the library's TCP servers on the loopback interface, behind the interface of ``paxos_impl.Cluster``."""

import multiprocessing
import socket
from contextlib import ExitStack
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Self

import paxos_impl
from harness.paxos.meters.proxy import Proxy

NODES = ("r0", "r1", "r2")


class TcpCluster:
    """With ``has_proxy``, all connections go through ``proxy``."""

    def __init__(self, machine: Any, *, directory: str, settings: Any, has_proxy: bool = False) -> None:
        self._machine = machine
        self._directory = Path(directory)
        self._settings = settings
        self.proxy: Proxy | None = None
        with ExitStack() as stack:
            public = [stack.enter_context(_listener(number)) for number in range(len(NODES))]
            self._addresses = [_address_of(listener) for listener in public]
            self._own_addresses = self._addresses
            if has_proxy:
                with ExitStack() as private_stack:
                    private = [private_stack.enter_context(_listener(number)) for number in range(len(NODES))]
                    self._own_addresses = [_address_of(listener) for listener in private]
                    targets = [listener.getsockname() for listener in private]
                self.proxy = Proxy(dict(zip(public, targets, strict=True)))
        self.processes: dict[str, BaseProcess] = {}
        for name in NODES:
            self._start(name)

    def client(self, timeout_s: float) -> Any:
        return paxos_impl.connect(self._addresses, timeout_s=timeout_s)

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.processes[name].join()

    def restart(self, name: str) -> None:
        self.kill(name)
        self._start(name)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        """Raises NodeFailed if a server has stopped on its own."""
        failed = [name for name, process in self.processes.items() if (process.exitcode or 0) > 0]
        for name in NODES:
            self.kill(name)
        if self.proxy is not None:
            self.proxy.close()
        if failed and error_type is None:
            raise paxos_impl.NodeFailed(f"the TCP server {failed[0]} has exited")

    def _start(self, name: str) -> None:
        number = NODES.index(name)
        self.processes[name] = multiprocessing.get_context("fork").Process(
            target=paxos_impl.serve,
            args=(self._machine, self._addresses[number], self._addresses, self._directory / name),
            kwargs={"settings": self._settings, "listen": self._own_addresses[number]},
            daemon=True,
        )
        self.processes[name].start()


def _listener(number: int) -> socket.socket:
    """Each server has a host of its own. Connections come from 127.0.0.1, so none can take a stopped server's port."""
    return socket.create_server((f"127.0.0.{2 + number}", 0))


def _address_of(listener: socket.socket) -> str:
    host, port = listener.getsockname()
    return f"{host}:{port}"
