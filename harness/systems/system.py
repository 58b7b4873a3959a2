"""A system is what is tortured: a program of any kind, described by one small class.

The least that a class must say is how a node starts (``command``) and how a client asks it (``connect``)::

    class MyStore(System):
        def command(self, node, cluster):
            return ["my-store", f"--listen={node.address}:7000", f"--data={node.folder}"]

        def connect(self, node, cluster):
            return Client(node.address)

``connect`` returns any object. Its methods are what the system offers: ``read(key)``, ``write(key, value)``,
``cas(key, expected, new)``, ``append(key, value)``, … They may block. What they raise decides what the history says:

* ``Refused``: the operation surely did nothing, and never will (``fail``).
* anything else: it may have happened, or may happen later (``info``).

Every other method has a default. ``docs/your-system.md`` is the manual.
"""

from __future__ import annotations

import typing
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import ClassVar

import msgspec

from harness.systems.awaiting import awaited


class Node(msgspec.Struct, frozen=True, eq=False):
    """One of the machines that the system runs on. It is equal to itself in every incarnation."""

    name: str
    """n1, n2, …"""
    number: int
    """0, 1, …"""
    address: str
    """Its IP address. Programs keep their usual ports; they must listen on this address, not on localhost."""
    folder: Path
    """Its disk: a folder, empty at the first start, that the faults of disk and power reach."""
    replaces: bool = False
    """It takes the place of a node that has lost its disk (fault ``wipe``), in a cluster that served before."""
    role: str = ""
    """One of the system's ``roles``."""
    incarnation: int = 1
    """1 at the first start, 2 after the first restart, … Set in the hooks that start a node, not in those of clients."""
    upgrades: int = 0
    """How often the fault ``upgrade`` has stopped it: ``command`` chooses the version by it. Set like ``incarnation``."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Node) and (self.name, self.address) == (other.name, other.address)

    def __hash__(self) -> int:
        return hash((self.name, self.address))


class Cluster(msgspec.Struct, frozen=True):
    """All nodes of a run."""

    nodes: tuple[Node, ...]

    def with_role(self, role: str) -> tuple[Node, ...]:
        """The nodes of that role. Raises ValueError if there is none."""
        found = tuple(node for node in self.nodes if node.role == role)
        if not found:
            roles = ", ".join(dict.fromkeys(node.role for node in self.nodes))
            raise ValueError(f"no node has the role {role!r}; the roles are: {roles or 'none'}")
        return found


class Refused(Exception):
    """Raised by a client: the operation surely did nothing, and never will."""


class System:
    """What a user's own class derives from."""

    name: ClassVar[str] = ""
    """As reports and lists call it; by default the name of the class."""
    about: ClassVar[str] = ""
    """One line for ``torture list systems``."""
    nodes: ClassVar[int] = 3
    """Nodes of a run unless ``--nodes`` says otherwise."""
    roles: ClassVar[dict[str, int]] = {}
    """Kinds of node and how many there are of each, such as ``{"store": 3, "proxy": 2}``; ``node.role`` says which a node is.
    It replaces ``nodes``; ``--nodes`` changes the count of the first role."""
    client_roles: ClassVar[tuple[str, ...]] = ()
    """The roles that clients connect to; by default all."""
    isolated: ClassVar[bool] = False
    """Full isolation: a node can change nothing on the host. Otherwise only /tmp, /var, /run and /dev/shm are private."""
    refuses_root: ClassVar[bool] = False
    """Run the program as an ordinary user even if the harness runs as root."""
    start_timeout_s: ClassVar[float] = 30.0
    """Within which every node must be ready."""
    operation_timeout_s: ClassVar[float] = 2.0
    """An operation without an answer after this is given up: it may have happened, or not."""
    recovery_s: ClassVar[float] = 20.0
    """Within this time after the last fault is over every client must be served again."""
    failover_s: float = 45.0
    """The longest that the default strategy waits for another node to take over from the leader; 0: none ever does."""
    excluded_faults: tuple[str, ...] = ()
    """Fault kinds that the system does not claim to tolerate. The default strategy uses them only if ``--faults`` asks."""
    quiet_s: float = 0.0
    """What spreads its data late, by gossip perhaps, is left alone so long before the last reads."""
    final_reads_once: bool = False
    """Wait for all of ``quiet_s`` and then read once, instead of reading until the nodes agree."""
    log_events: ClassVar[dict[str, str]] = {}
    """Name of an event -> regular expression: a line of a node's output in which it is found is that event. Faults can wait for
    it (trigger ``said:NAME``), and reports show it."""
    bug_line: ClassVar[str] = ""
    """Regular expression for a line by which the program admits a bug, such as a failed assertion. A node that prints it and
    ends fails the run, also while faults go on: for any other reason it may end then."""
    expected_errors: ClassVar[str] = ""
    """Regular expression for output that is not a bug. A panic that matches it, or an exit whose last lines do, does not fail
    the check ``crashes``."""
    agreement: ClassVar[dict[str, str]] = {}
    """Name -> regular expression with the groups ``key`` and ``value``. All log lines with the same key must have the same
    value, on all nodes. Without a group ``value``, only one node may log each key."""
    never_decreases: ClassVar[dict[str, str]] = {}
    """Name -> regular expression whose group ``value`` is a number that never decreases on a node, even across restarts. With a
    group ``key``, each key is tracked separately."""
    never_decreases_until_restart: ClassVar[dict[str, str]] = {}
    """The same for numbers that may start lower after a restart."""
    checkers: ClassVar[Sequence[object]] = ()
    """Your own checks of each run: ``Checker`` classes or objects, or functions of the recorded run."""
    actions: tuple[str, ...] = ()
    """Names of methods ``(self, node, cluster)`` that do what an operator does, such as compacting a node. The default strategy
    calls them between and during faults. They may block, and may fail. If one of ``log_events`` has the name of an action,
    the node is often crashed at that line."""
    missing: ClassVar[str] = ""
    """What to install if the program is not there, for instance ``apt install etcd-server``."""

    packages: ClassVar[tuple[str, ...]] = ()
    """Python packages that its clients import."""
    settings: ClassVar[dict[str, tuple[str, ...]]] = {}
    """Choices for ``--set NAME=VALUE``: name -> its values, the usual one first. ``self.setting(name)`` tells which it is."""
    version_command: ClassVar[tuple[str, ...]] = ()
    """Prints the version of the installed program."""
    chosen: dict[str, str] = {}  # noqa: RUF012 (never changed: each object that has settings gets a map of its own)

    def __init__(self, arguments: tuple[str, ...] = ()) -> None:
        self.arguments = arguments
        """What stood behind the name, ``--system "etcd --unsafe-no-fsync"``: for the command line of every node."""

    def setting(self, name: str) -> str:
        """The value that this run has of one of ``settings``."""
        return self.chosen.get(name, self.settings[name][0])

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        """The program of this node and its arguments. It stays in the foreground. ``self.arguments`` are put behind it."""
        raise NotImplementedError

    def processes(self, node: Node, cluster: Cluster) -> dict[str, list[str]]:
        """Instead of ``command``, for a node with several processes: name -> command. Each has its own log and can be the
        target of a fault. ``self.arguments`` are put behind the first."""
        raise NotImplementedError

    def prepare(self, node: Node, cluster: Cluster) -> list[list[str]]:
        """Commands that initialise an empty disk. They run on the node, one after the other, before its first process."""
        return []

    def setup(self, cluster: Cluster) -> object:
        """Runs once after the first start, where the clients run: initiate a replica set, create tables. It is called again
        while it raises, because the nodes may not listen yet. ``ready`` is asked after it has returned."""
        return None

    def connect(self, node: Node, cluster: Cluster) -> object:
        """A client of this node. It may fail as long as the node is not there."""
        return self.connect_cluster(cluster)

    def connect_cluster(self, cluster: Cluster) -> object:
        """Instead of ``connect``: a client that chooses its node itself, such as a driver that follows the leader."""
        raise NotImplementedError

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        """Variables that the program gets besides those that are set here."""
        return {}

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        """Files that are written before the first start: name below ``node.folder`` -> text."""
        return {}

    def ready(self, node: Node, cluster: Cluster) -> bool:
        """Whether clients can use this node. Asked again and again after the start; an exception means: not yet.

        By default: ``connect`` succeeds, and the client, if it can read, answers."""
        client = awaited(self.connect(node, cluster))
        try:
            read = getattr(client, "read", None)
            if read is not None:
                awaited(read("ready"))
        finally:
            close = getattr(client, "close", None)
            if close is not None:
                awaited(close())
        return True

    def replace(self, node: Node, cluster: Cluster) -> None:
        """Called before a node starts that takes the place of one that has lost its disk, for systems in which somebody must
        take the old one out and add the new one: ask one of the others. Tried again while it raises, so it may find half of
        the work done. By default nothing: the new node finds its place by itself."""

    def digest(self, node: Node, cluster: Cluster) -> object:
        """A value that sums up this node's own copy of the data, such as a hash. After the faults are healed, all nodes must
        return equal values within ``recovery_s``. Return None for a node that holds no copy."""
        return None

    def leader(self, cluster: Cluster) -> str | Collection[str] | None:
        """Name of the node that leads, if that can be asked; or several names, one for each shard. A fault aimed at the leader
        then hits one of them."""
        return None


MUST_SAY = ("command", "connect")
MAY_SAY = (
    *(
        "connect_cluster",
        "actions",
        "failover_s",
        "excluded_faults",
        "digest",
        "checkers",
        "agreement",
        "never_decreases",
        "never_decreases_until_restart",
        "expected_errors",
        "environment",
        "files",
        "ready",
        "replace",
        "leader",
        "name",
        "about",
        "nodes",
        "start_timeout_s",
        "operation_timeout_s",
    ),
    *(
        "recovery_s",
        "quiet_s",
        "final_reads_once",
        "log_events",
        "bug_line",
        "missing",
        "packages",
        "settings",
        "setting",
        "version_command",
    ),
)


def functions_of(client: object) -> tuple[str, ...]:
    """What a client offers: its public methods, or those of its class; ``close`` belongs to all."""
    return tuple(
        name for name in dir(client) if not name.startswith("_") and name != "close" and callable(getattr(client, name))
    )


def offers(system: System) -> tuple[str, ...]:
    """What clients of the system offer, as far as ``connect`` tells by the type that it returns; empty: a client must tell."""
    try:
        connect = type(system).connect_cluster if serves_cluster(system) else type(system).connect
        returned = typing.get_type_hints(connect).get("return", object)
    except (NameError, TypeError, AttributeError):  # an annotation that names nothing is no reason to stop
        return ()
    return functions_of(returned) if isinstance(returned, type) else ()


def serves_cluster(system: System) -> bool:
    """Whether its clients choose their node themselves."""
    return type(system).connect is System.connect


def replaces_nodes(system: System) -> bool:
    """Whether somebody must be told when a node takes the place of another."""
    return type(system).replace is not System.replace


def asks_leader(system: System) -> bool:
    """Whether the system can tell who leads."""
    return type(system).leader is not System.leader
