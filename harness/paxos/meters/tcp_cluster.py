"""Three of the library's TCP servers on the loopback interface, behind the interface of ``paxos_impl.Cluster``."""

import multiprocessing
import socket
from contextlib import ExitStack
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Self

import paxos_impl

NODES = ("r0", "r1", "r2")


class TcpCluster:
    def __init__(self, machine: Any, *, directory: str, settings: Any) -> None:
        self._machine = machine
        self._directory = Path(directory)
        self._settings = settings
        self._addresses = _free_addresses()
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
        if failed and error_type is None:
            raise paxos_impl.NodeFailed(f"the TCP server {failed[0]} has exited")

    def _start(self, name: str) -> None:
        address = self._addresses[NODES.index(name)]
        self.processes[name] = multiprocessing.get_context("fork").Process(
            target=paxos_impl.serve,
            args=(self._machine, address, self._addresses, self._directory / name),
            kwargs={"settings": self._settings},
            daemon=True,
        )
        self.processes[name].start()


def _free_addresses() -> list[str]:
    """Each server has a host of its own. Connections come from 127.0.0.1, so none can take a stopped server's port."""
    with ExitStack() as stack:
        hosts = [f"127.0.0.{2 + number}" for number in range(len(NODES))]
        listeners = [stack.enter_context(socket.create_server((host, 0))) for host in hosts]
        return [f"{host}:{listener.getsockname()[1]}" for host, listener in zip(hosts, listeners, strict=True)]
