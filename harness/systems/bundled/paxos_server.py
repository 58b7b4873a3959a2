"""The library's TCP server, tested from outside like any other program.

``--system FILE.py`` runs it with the state machine in that file. Subclass it to change anything else.
"""

import inspect
import sys
from collections.abc import Iterable
from functools import partial
from typing import Any, ClassVar, cast

from harness.host.temporary import TemporaryDirectory
from harness.systems.settings import OneOf
from harness.systems.system import Cluster, Node, Refused, System
from paxos_impl import Admin, KeyValueStore, NotExecuted, StateMachine, connect, restore
from paxos_impl import Client as LibraryClient
lazy from harness.programs.servers.specifications.machines import operation_names

PORT = 7000
TIMEOUT_S = 1.5
EARLIER_S = 0.5
"""The client gives up before the harness does, so that it can report a command that was certainly not executed."""
ACTION_TIMEOUT_S = 5.0
SECRET = "known to the nodes and clients of every run"
"""Each run has a network of its own, so this protects nothing, and need not be private."""
KEY_LOG = "/dev/shm/tls-keys"
"""With it, an explanation can decrypt the messages. Each node has its own /dev/shm, where no file counts as data."""


def snapshots_keep_the_state(run: Any) -> Iterable[object]:
    """No node finds that a snapshot would restore another state. It would keep serving, so clients cannot tell."""
    for line, match in run.grep(r"a snapshot would lose data: .*"):
        return [run.violation(match[0], line)]
    return []


def _has_methods_as_commands(machine: type[StateMachine]) -> bool:
    return getattr(machine, "apply", None) is StateMachine.apply


class _MachineAsWorkload:
    """A state machine is its own specification, unless the system has its own client."""

    def __get__(self, system: object, class_: type[PaxosServer]) -> str | type:
        is_specification = _has_methods_as_commands(class_.machine) and class_.connect is PaxosServer.connect
        return class_.machine if is_specification else ""


class PaxosServer(System):
    name = "paxos_server"
    about = "the TCP server of paxos_impl, without knowledge of its insides"
    machine: ClassVar[type[StateMachine]] = KeyValueStore
    workload: ClassVar[Any] = _MachineAsWorkload()
    isolated = True
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "snapshot_every": OneOf("20", "200", "5000"),
        "kept_members": ("0", "3"),
    }
    """``kept_members`` nodes are never removed. Keep 3 for the faults ``wipe`` and ``corrupt``, because a smaller
    cluster loses its majority with one disk."""
    log_events: ClassVar[dict[str, str]] = {
        "elected": "is now the leader",
        "snapshot": "took a snapshot",
        "installed": "installed a",
    }
    bug_line = "ResultsDiffer|ProtocolViolation|HistoryDiffers|DirectoryRefused"
    checkers = (snapshots_keep_the_state,)
    actions = ("backup", "remove_member", "add_member")
    removes_node = ("remove_member",)

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        command = [sys.executable, "-m", "paxos_impl", f"--address={node.address}:{PORT}"]
        command.append("--addresses=" + ",".join(f"{one.address}:{PORT}" for one in cluster.nodes))
        command += [f"--directory={node.folder}", f"--snapshot-every={self.setting('snapshot_every')}"]
        if node.replaces:
            command.append("--rejoin")
        if self.machine is not KeyValueStore:
            command.append(f"{inspect.getfile(self.machine)}:{self.machine.__name__}")
        return command

    def prepare(self, node: Node, cluster: Cluster) -> list[list[str]]:
        if node.replaces:
            return []
        return [[*self.command(node, cluster), *self.arguments, "--init"]]

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        """Different hash seeds expose a command that depends on the order of a set."""
        return {"PAXOS_SECRET": SECRET, "SSLKEYLOGFILE": KEY_LOG, "PYTHONHASHSEED": "random"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        planned_s = self._planned_load.operation_timeout_s or self.operation_timeout_s
        timeout_s = max(TIMEOUT_S, planned_s - EARLIER_S)
        if _sends_commands(self):
            return cast(Client, _TypedClient(node, cluster, self.machine, timeout_s))
        return Client(node, cluster, timeout_s=timeout_s)

    def ready(self, node: Node, cluster: Cluster) -> bool:
        if _sends_commands(self):  # the machine's ``read``, if it has one, may take other arguments or change the state
            return self.leader(cluster) is not None
        return super().ready(node, cluster)

    def replace(self, node: Node, cluster: Cluster) -> None:
        """The leader readmits a node that was started with ``--rejoin``, so an operator does nothing else."""

    def leader(self, cluster: Cluster) -> str | None:
        leader = _admin(cluster, TIMEOUT_S).status().leader
        return next((node.name for node in cluster.nodes if f"r{node.number}" == leader), None)

    def digest(self, node: Node, cluster: Cluster) -> object:
        return _admin(cluster, TIMEOUT_S).digest(f"{node.address}:{PORT}")

    def backup(self, node: Node, cluster: Cluster) -> None:
        with TemporaryDirectory() as folder:
            _admin(cluster).backup(folder / "backup")
            restore(folder / "backup", folder / "restored", nodes=1)

    def remove_member(self, node: Node, cluster: Cluster) -> None:
        if node.number < int(self.chosen.get("kept_members", "0")):  # a subclass may have other settings
            raise Refused(f"{node.name} is one of the kept members")
        _admin(cluster).remove(f"{node.address}:{PORT}")

    def add_member(self, node: Node, cluster: Cluster) -> None:
        _admin(cluster).add(f"{node.address}:{PORT}")


def server_of(machine: type[StateMachine]) -> type[PaxosServer]:
    """The system for ``--system FILE.py:Machine``. It belongs to the machine's file, as if the user had written it."""
    members = {"machine": machine, "workload": machine, "name": machine.__name__, "__module__": machine.__module__}
    settings = PaxosServer.settings | {"snapshot_every": OneOf("20", "200", "5000", "3")}
    return type(machine.__name__, (PaxosServer,), members | {"settings": settings})


def _sends_commands(server: PaxosServer) -> bool:
    """Whether the clients call the machine's own methods, rather than those of a key-value store."""
    has_own_client = type(server).connect is not PaxosServer.connect
    return _has_methods_as_commands(server.machine) and bool(server._planned_load.workload) and not has_own_client


def _admin(cluster: Cluster, timeout_s: float = ACTION_TIMEOUT_S) -> Admin:
    return Admin([f"{node.address}:{PORT}" for node in cluster.nodes], secret=SECRET, timeout_s=timeout_s)


def _addresses(node: Node, cluster: Cluster) -> list[str]:
    nodes = [node, *(other for other in cluster.nodes if other != node)]  # an isolated node gets requests too
    return [f"{one.address}:{PORT}" for one in nodes]


def _send(client: LibraryClient, command: str, /, *args: Any, **kwargs: Any) -> Any:
    try:
        return client.call(command, *args, **kwargs)
    except NotExecuted as error:
        raise Refused(str(error)) from error


class _TypedClient:
    """Has a method for each command of the machine. Its annotations convert the arguments and the result."""

    def __init__(self, node: Node, cluster: Cluster, machine: type[StateMachine], timeout_s: float) -> None:
        client = connect(_addresses(node, cluster), secret=SECRET, timeout_s=timeout_s, machine=machine)
        self.close = client.close
        for command, name in operation_names(machine).items():
            setattr(self, name, partial(_send, client, command))


class MachineClient:
    """Has a method for each of ``operations``, which sends it as a command."""

    def __init__(
        self, node: Node, cluster: Cluster, operations: Iterable[str] = (), timeout_s: float = TIMEOUT_S
    ) -> None:
        self._client = connect(_addresses(node, cluster), secret=SECRET, timeout_s=timeout_s)
        for operation in operations:
            setattr(self, operation, partial(self._call, operation))

    def _call(self, operation: str, *args: Any) -> Any:
        return _send(self._client, operation, *args)

    def close(self) -> None:
        self._client.close()


class Client(MachineClient):
    def read(self, key: str) -> Any:
        return self._call("read", key)

    def write(self, key: str, value: str) -> None:
        self._call("write", key, value)

    def cas(self, key: str, expected: Any, new: str) -> Any:
        return self._call("cas", key, expected, new)
