"""A ``Cluster`` and TCP servers, with the same interface for an operator's tasks."""

import io
import json
import runpy
import shutil
import sys
import tempfile
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any

import msgspec

import paxos_impl
from harness.paxos.meters.tcp_cluster import TcpCluster

TIMEOUT_S = 20.0
_EXIT_CODES = {"healthy": 0, "degraded": 3, "unavailable": 1}


class WrongResult(Exception):
    pass


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise WrongResult(f"{what} is {found!r:.200}, but should be {expected!r:.200}")


class Local:
    """A ``Cluster``, operated through its methods."""

    def __init__(self, store: str, settings: Any, *, separate_roles: bool = False) -> None:
        self._store = store
        self._options = {"settings": settings, "separate_roles": separate_roles}
        self._running = ExitStack()

    def create(self, machine: Any, backup: Path | None = None) -> None:
        self._directory = Path(tempfile.mkdtemp(dir=self._store))
        if backup:
            paxos_impl.restore(backup, self._directory)
        self.restart_all(machine)

    def restart_all(self, machine: Any) -> None:
        self.close()
        cluster = paxos_impl.Cluster(machine, directory=self._directory, **self._options)
        self.cluster = self._running.enter_context(cluster)

    def close(self) -> None:
        """Raises NodeFailed if a node has stopped on its own."""
        self._running.close()

    def status(self) -> Any:
        return msgspec.to_builtins(self.cluster.status())

    def replace_disk(self, node: str) -> None:
        self.cluster.kill(node)
        shutil.rmtree(self._directory / node)
        self.cluster.restart(node)

    def back_up_running(self, file: Path) -> None:
        self.cluster.backup(file, TIMEOUT_S)

    def back_up_stopped(self, file: Path) -> None:
        paxos_impl.backup_directory(self._directory, file)


class OnTcp:
    """TCP servers, operated through ``python -m paxos_impl``."""

    def __init__(self, store: str, settings: Any) -> None:
        self._store = store
        self._settings = settings
        self._running = ExitStack()

    def create(self, machine: Any, backup: Path | None = None) -> None:
        def restore(address: str, addresses: list[str], directory: Path) -> None:
            if backup:
                _succeed(
                    "restore",
                    backup,
                    "--address",
                    address,
                    "--addresses",
                    ",".join(addresses),
                    "--directory",
                    directory,
                )

        self._directory = Path(tempfile.mkdtemp(dir=self._store))
        cluster = TcpCluster(machine, directory=str(self._directory), settings=self._settings, prepare=restore)
        self.cluster = self._running.enter_context(cluster)

    def restart_all(self, machine: Any) -> None:
        if machine is not self.cluster.machine:
            self.cluster.stop_all(TIMEOUT_S)  # a higher code_version is refused after all nodes were killed
        self.cluster.machine = machine
        for node in self.cluster.processes:
            self.cluster.restart(node)

    def close(self) -> None:
        """Raises NodeFailed if a node has stopped on its own."""
        self._running.close()

    def status(self) -> Any:
        exit_code, printed = _run_command("status", "--json", *self._reach)
        status = json.loads(printed)
        expect(f"the exit code for the status {status['health']}", exit_code, _EXIT_CODES[status["health"]])
        return status

    def has_equal_digests(self) -> bool:
        addresses = self.cluster.addresses
        admin = paxos_impl.Admin(addresses.values())
        return len({admin.digest(addresses[node]) for node in self.cluster.processes}) == 1

    def replace_disk(self, node: str) -> None:
        self.cluster.kill(node)
        shutil.rmtree(self._directory / node)
        self.cluster.restart(node, join=True)

    def replace_member(self, node: str) -> None:
        _succeed("add", self.cluster.start_newcomer(), *self._reach)
        _succeed("remove", node, *self._reach)
        self.cluster.kill(node)
        del self.cluster.processes[node]

    def back_up_running(self, file: Path) -> None:
        _succeed("backup", file, *self._reach)

    def back_up_stopped(self, file: Path) -> None:
        _succeed("backup", file, *(f"--directory={self._directory / node}" for node in self.cluster.processes))

    @property
    def _reach(self) -> list[str]:
        return ["--addresses", ",".join(self.cluster.addresses.values()), "--timeout-s", str(TIMEOUT_S)]


def _run_command(*words: object) -> tuple[object, str]:
    """Returns its exit code and its output. It runs in this process, which saves the imports."""
    printed = io.StringIO()
    sys.argv = ["paxos_impl", *map(str, words)]
    try:
        with redirect_stdout(printed), redirect_stderr(printed):
            runpy.run_module("paxos_impl", run_name="__main__")
    except SystemExit as ended:
        return ended.code, printed.getvalue()
    return 0, printed.getvalue()


def _succeed(command: str, *words: object) -> None:
    exit_code, printed = _run_command(command, *words)
    if exit_code == _EXIT_CODES["unavailable"]:
        raise TimeoutError(f"`{command}` printed {printed.strip()!r}")
    expect(f"the exit code of `{command}`, which printed {printed.strip()!r},", exit_code, 0)
