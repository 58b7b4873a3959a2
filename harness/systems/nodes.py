"""``Node`` and ``Cluster``: what the methods of a system file get to know about the machines."""

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from harness.systems import node_exec


class Node(msgspec.Struct, frozen=True, eq=False):
    """One machine of the cluster. It compares equal across restarts."""

    name: str
    """The node's name: n1, n2, …; in a ``Consensus`` with roles, acceptor1, acceptor2, …"""
    number: int
    """Its position in the cluster: 0, 1, …"""
    address: str
    """Its IP address. Programs keep their usual ports; they must listen on this address, not on localhost."""
    folder: Path
    """Its data directory, which is empty at the first start. Disk faults and power cuts affect only this directory."""
    replaces: bool = False
    """True if this node replaces one that lost its disk (fault ``wipe``) in a running cluster."""
    role: str = ""
    """One of the system's ``roles``."""
    incarnation: int = 1
    """1 at the first start, 2 after the first restart, and so on. Set only in the methods that start a node."""
    upgrades: int = 0
    """How often the fault ``upgrade`` has restarted this node; use it in ``command`` to choose the version. Set only in
    the methods that start a node."""
    service: str = ""
    """The name of its entry in the system's ``services``, if it has one."""
    ordinal: int = 1
    """Its position among the nodes of its role: 1, 2, …"""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Node) and (self.name, self.address) == (other.name, other.address)

    def __ne__(self, other: object) -> bool:
        return not self == other  # a Struct does not derive this from __eq__

    def __hash__(self) -> int:
        return hash((self.name, self.address))

    def exec(
        self,
        command: str | Sequence[object],
        *,
        input: str | bytes = "",
        env: Mapping[str, object] | None = None,
        user: str | None = None,
        timeout_s: float = 30.0,
        check: bool = False,
    ) -> subprocess.CompletedProcess[str]:
        """Run a program on this node, inside its image if it has one, as ``docker exec`` does.
        A string runs in ``/bin/sh``.

        The program gets the node's files, network, environment and user, and dies with the node. The result has
        ``returncode`` (127 if it cannot be started), ``stdout`` and ``stderr`` (at most 16 MB each). Raises
        ConnectionError if the node is down, ``subprocess.TimeoutExpired``, and with ``check``,
        ``subprocess.CalledProcessError``.
        """
        request = node_exec.make_request(self.number, command, env or {}, user)
        stdin = input.encode() if isinstance(input, str) else input
        done = node_exec.run(self.name, request, stdin, timeout_s)
        if check:
            done.check_returncode()
        return done


class Cluster(msgspec.Struct, frozen=True):
    """All nodes of a run."""

    nodes: tuple[Node, ...]

    def with_role(self, role: str) -> tuple[Node, ...]:
        """The nodes of that role. Raises ValueError if there is none."""
        nodes = tuple(node for node in self.nodes if node.role == role)
        if not nodes:
            roles = ", ".join(dict.fromkeys(node.role for node in self.nodes))
            raise ValueError(f"no node has the role {role!r}; the roles are: {roles or 'none'}")
        return nodes
