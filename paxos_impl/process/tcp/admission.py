"""Admission: decides from its ``Hello`` whether a node accepts a peer or a client."""

import hashlib
from pathlib import Path

from paxos_impl.log import StorageFault
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, LAST_ADDRESS
from paxos_impl.process.identity import Identity, write_identity
from paxos_impl.process.tcp.addresses import Address
from paxos_impl.process.tcp.wire import VERSION, Hello


class Admission:
    def __init__(self, node: int, addresses: list[Address], identity: Identity, directory: Path) -> None:
        self._identity = identity
        self._directory = directory
        members = hashlib.sha256(",".join(map(str, addresses)).encode()).hexdigest()[:16]
        self.hello = Hello(
            VERSION, identity.cluster, node, members, identity.incarnation, identity.disk, identity.rejoined
        )
        """This node's own greeting."""

    def problem_with(self, hello: Hello) -> str | None:
        """Why the sender is refused, in words for both sides. Raises StorageFault."""
        own = self.hello
        if hello.version != VERSION:
            return f"the sides use versions {hello.version} and {VERSION} of the wire format"
        if hello.cluster != own.cluster:
            return f"the sides belong to different clusters, {hello.cluster[:80]!r} and {own.cluster!r}"
        if FIRST_CLIENT_ADDRESS <= hello.sender < LAST_ADDRESS:
            return None
        if hello.members != own.members:
            return "the sides belong to different clusters, or were given different lists of addresses"
        if hello.sender == own.sender or not 0 <= hello.sender < len(self._identity.agents):
            return f"a node claims the number {hello.sender}, which is taken or does not exist"
        return self._problem_with_disk(hello)

    def _problem_with_disk(self, hello: Hello) -> str | None:
        """Remember each peer's directory before any of its messages is handled."""
        name = self._identity.agents[hello.sender]
        known = self._identity.peer_disks.get(name)
        if known == hello.disk:
            return None
        if known is not None and not hello.rejoined:
            return (
                f"{name} has a new directory, so it has forgotten its promises; "
                "stop it, empty that directory, and start it with --rejoin"
            )
        self._identity.peer_disks[name] = hello.disk
        try:
            write_identity(self._directory, self._identity)
        except OSError as error:
            raise StorageFault(f"{error}; free space or repair the disk, then restart the node") from error
        return None
