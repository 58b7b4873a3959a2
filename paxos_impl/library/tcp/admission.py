"""Admission: decides from its ``Hello`` whether a node accepts a peer or a client, and whether it must stop itself.

Rules
* A node remembers each peer's directory and latest start (a *sighting*), before it handles any of its messages.
* Greetings carry these sightings, so both sides reach the same verdict. A node whose directory is emptied, replaced or
  an old copy is refused, and **stops**. Otherwise two such nodes could form a majority that has forgotten commands.
* Nodes of different clusters dispute each other's directories. Such a node stops only if a majority is foreign to it.
"""

import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from paxos_impl.errors import SetupError
from paxos_impl.library.identity import Identity, are_strangers, write_identity
from paxos_impl.library.tcp.addresses import Address, parse_address
from paxos_impl.library.tcp.roster import fits_greeting
from paxos_impl.library.tcp.wire import NO_POSITION, VERSION, Hello, LogPosition, Refusal, Sighting
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, LAST_ADDRESS, NO_NODE
from paxos_impl.storage.log import StorageFault

_FOREIGN = "the directories belong to different clusters; a restored cluster is a new one"


class DirectoryRefused(StorageFault):
    """The peers know that this node's directory is not the one that it should have."""


class ClockBehind(StorageFault):
    """This new directory has numbered its starts from a clock that is behind. The node must start again, above them."""

    def __init__(self, incarnation: int) -> None:
        super().__init__("the lost directory was made later than this one, by the clock; starting again")
        self.incarnation = incarnation
        """The last one of the lost directory."""


class Admission:
    def __init__(
        self,
        node: int,
        addresses: list[Address],
        identity: Identity,
        directory: Path,
        class_names: tuple[str, ...] = (),
        code: str = "",
    ) -> None:
        self.node = node
        self.founders = len(identity.agents)
        self.addresses = [str(address) for address in addresses]
        """The roster."""
        self.on_roster_changed: Callable[[], None] = lambda: None
        self.on_cluster_identified: Callable[[], None] = lambda: None
        """Called when this node's greeting begins to tell its cluster from any other."""
        self.position: Callable[[], LogPosition] = lambda: NO_POSITION
        """How far this node's log is durable."""
        self.position_at_start = NO_POSITION
        self._identity = identity
        self._directory = directory
        self._class_names = class_names
        self._code = code
        self._members = hashlib.sha256(",".join(self.addresses[: self.founders]).encode()).hexdigest()[:16]
        self._met_before = set(identity.peer_disks)
        self._positions: dict[int, LogPosition] = {}
        self._foreigners: set[int] = set()

    @property
    def hello(self) -> Hello:
        return self.hello_for(NO_NODE)

    def hello_for(self, receiver: int) -> Hello:
        identity = self._identity
        return Hello(
            VERSION,
            identity.cluster,
            self.node,
            self._members,
            identity.incarnation,
            identity.disk,
            identity.rejoined,
            addresses=tuple(self.addresses) if fits_greeting(self.addresses) else (),
            origin=identity.origin,
            founding_disks=identity.founding_disks(),
            starts=identity.starts,
            position=self.position_at_start,
            has_moved=identity.addresses not in ([], self.addresses),
            class_names=self._class_names,
            sighting=self._sighting_of(receiver),
            adaptive=True,
            founders=self.founders,
            code=self._code,
        )

    def problem_with(self, hello: Hello) -> str | None:
        """Why the sender is refused, in words for both sides. Raises StorageFault."""
        problem = self._problem_with_cluster(hello)
        if problem or _is_client(hello):
            return problem
        problem = self._problem_with_directories(hello)
        if problem is None:
            self._remember(hello)
        return problem

    def on_refusal(self, peer: int, refusal: Refusal) -> None:
        """Raises DirectoryRefused if the peer is right to refuse this node."""
        hello = refusal.hello
        if hello is not None and hello.sender == peer and self._problem_with_cluster(hello) is None:
            self._problem_with_directories(hello)

    def on_position(self, peer: int, position: LogPosition) -> None:
        self._positions[peer] = position

    def has_met(self, peer: int) -> bool:
        return self._sighting_of(peer) is not None

    def enrol(self, address: str) -> int:
        """Append an address to the roster if it is new, and return its number. Raises SetupError or StorageFault."""
        address = str(parse_address(address))
        if address not in self.addresses:
            if not fits_greeting([*self.addresses, address]):
                raise SetupError("the cluster has had too many addresses; reuse that of a removed node")
            self._save([*self.addresses, address])
        return self.addresses.index(address)

    # -- verdicts -----------------------------------------------------------------------------------------------------

    def _problem_with_cluster(self, hello: Hello) -> str | None:
        if hello.version != VERSION:
            return f"the sides use versions {hello.version} and {VERSION} of the wire format"
        if hello.cluster != self._identity.cluster:
            return f"the sides belong to different clusters, {hello.cluster[:80]!r} and {self._identity.cluster!r}"
        if _is_client(hello):
            return None
        if not hello.founders:
            return "a node runs a release before 0.12.0; stop all nodes, upgrade them, and start them again"
        if hello.members != self._members:
            return "the sides belong to different clusters, or were given different lists of addresses"
        if hello.sender == self.node or not 0 <= hello.sender < max(self.founders, len(hello.addresses)):
            return f"a node claims the number {hello.sender}, which is taken or does not exist"
        if hello.class_names and set(hello.class_names).isdisjoint(self._class_names):
            names = " and ".join(repr(name[:80]) for name in (hello.class_names[0], *self._class_names[:1]))
            return f"the sides run different classes, {names}; a renamed class needs former_names"
        try:
            for address in hello.addresses:
                parse_address(address)
        except SetupError:
            return "a node's list of addresses is invalid"
        return None

    def _problem_with_directories(self, hello: Hello) -> str | None:
        own = self.hello_for(hello.sender)
        is_established = bool(self._met_before or own.origin or own.rejoined)
        if None not in (own.origin, hello.origin) and own.origin != hello.origin:
            if not is_established:
                raise DirectoryRefused(
                    f"r{hello.sender} was restored from a backup, but {self._directory} was not; "
                    "empty it, and restore the same backup there"
                )
            return self._note_foreigner(hello.sender)
        their_fault = _fault_of(hello, own.sighting)
        own_fault = _fault_of(own, hello.sighting)
        is_stranger = are_strangers(own.founding_disks, hello.founding_disks)
        if own_fault:
            is_credible = not is_stranger or (own.sighting is None and not hello.has_moved)
            if their_fault or not is_credible:
                return self._note_foreigner(hello.sender)
            if own.rejoined and not self._met_before and hello.sighting and hello.sighting.disk != own.disk:
                raise ClockBehind(hello.sighting.incarnation)
            self._stop_for_good(f"r{hello.sender} knows that {self._with_remedy(self.node, own_fault)}")
        is_emptied = hello.sighting is None
        if their_fault and (is_emptied or not is_stranger):
            return self._with_remedy(hello.sender, their_fault)
        return self._note_foreigner(hello.sender) if is_stranger else None

    def _note_foreigner(self, peer: int) -> str:
        self._foreigners.add(peer)
        if self._met_before and len(self._foreigners) > len(self.addresses) / 2:
            names = " and ".join(f"r{node}" for node in sorted(self._foreigners))
            raise DirectoryRefused(
                f"{self._directory} belongs to another cluster than {names} (a restored cluster is a new one); "
                "use this node's own directory, or an empty one with --rejoin"
            )
        return _FOREIGN

    def _with_remedy(self, node: int, fault: str) -> str:
        option = "--rejoin" if node < self.founders else "--join --rejoin"
        return f"r{node} {fault}; start it with its latest directory, or with an empty one and {option}"

    def _stop_for_good(self, reason: str) -> NoReturn:
        """The peer that knows may be down at the next start. A directory from other addresses may be valid there."""
        if not self.hello.has_moved:
            self._identity.refusal = reason
            self._save(self.addresses)
        raise DirectoryRefused(reason)

    # -- memory -------------------------------------------------------------------------------------------------------

    def _sighting_of(self, peer: int) -> Sighting | None:
        disk = self._identity.peer_disks.get(f"r{peer}")
        if disk is None:
            return None
        incarnation, start = self._identity.peer_starts.get(f"r{peer}", (0, ""))
        return Sighting(disk, incarnation, start, self._positions.get(peer, NO_POSITION))

    def _remember(self, hello: Hello) -> None:
        identity = self._identity
        name = f"r{hello.sender}"
        self._foreigners.discard(hello.sender)
        addresses = [*self.addresses, *hello.addresses[len(self.addresses) :]]
        if hello.sender >= self.founders:
            addresses[hello.sender] = hello.addresses[hello.sender]
        start = (hello.incarnation, hello.starts.get(hello.incarnation, ""))
        is_known = (identity.peer_disks.get(name), identity.peer_starts.get(name)) == (hello.disk, start)
        if is_known and addresses == identity.addresses and identity.origin is not None:
            return
        if not is_known:
            self._positions.pop(hello.sender, None)
        was_identified = self.hello.identifies_cluster()
        identity.peer_disks[name] = hello.disk
        identity.peer_starts[name] = start
        first_disks = {founder: disk for founder, disk in hello.founding_disks.items() if founder in identity.agents}
        identity.first_disks = first_disks | identity.first_disks
        if identity.origin is None:
            identity.origin = hello.origin
        self._save(addresses)
        if self.hello.identifies_cluster() and not was_identified:
            self.on_cluster_identified()

    def _save(self, addresses: list[str]) -> None:
        self._identity.addresses = addresses
        try:
            write_identity(self._directory, self._identity)
        except OSError as error:
            raise StorageFault(f"{error}; free space or repair the disk, then restart the node") from error
        if addresses != self.addresses:
            self.addresses = addresses
            self.on_roster_changed()


def _is_client(hello: Hello) -> bool:
    return FIRST_CLIENT_ADDRESS <= hello.sender < LAST_ADDRESS


def _fault_of(hello: Hello, seen: Sighting | None) -> str:
    """What is wrong with the sender's directory, given how the other side has last seen it."""
    if seen is None:
        return ""
    if hello.disk != seen.disk:
        if not hello.rejoined:
            return "has a new directory, so it has forgotten its promises"
        if hello.starts and hello.incarnation <= seen.incarnation:
            return "has had a newer directory than this one"
        return ""
    has_missed_start = hello.starts.get(seen.incarnation, seen.start) != seen.start
    has_restarted = hello.incarnation > seen.incarnation
    has_shorter_log = has_restarted and NO_POSITION < hello.position < seen.position
    if hello.incarnation < seen.incarnation or has_missed_start or has_shorter_log:
        return "has an old copy of its directory, so it has forgotten its promises"
    return ""
