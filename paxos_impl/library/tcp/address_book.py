"""AddressBook: what a client knows about its cluster. All its connections share it, in any thread."""

from collections.abc import Iterable
from contextlib import suppress
from copy import copy
from ssl import SSLContext

from paxos_impl.errors import SetupError
from paxos_impl.library.identity import are_strangers
from paxos_impl.library.tcp.addresses import Address, parse_address, parse_addresses
from paxos_impl.library.tcp.credentials import Credentials
from paxos_impl.library.tcp.lookup import Lookup
from paxos_impl.library.tcp.wire import BadInput, Hello

_QUICK_LOOKUP_S = 0.01


class AddressBook:
    """The given addresses come first, because the nodes' own may be unreachable from here, behind a proxy or NAT."""

    def __init__(self, addresses: str | Iterable[str], cluster: str, credentials: Credentials) -> None:
        if not isinstance(cluster, str) or not cluster.isprintable():
            raise SetupError(f"cluster is {cluster!r}; it must be the cluster's name")
        given = parse_addresses(addresses)
        self.cluster = cluster
        self.credentials = credentials
        self.lookups = {address: Lookup(address) for address in given}
        """The addresses to try. New ones are only ever appended."""
        self.address_of_node: dict[int, Address] = {}
        self._untried = set(given)
        self._advertised: dict[int, Address] = {}
        self._answered: dict[int, Address] = {}
        self._members = ""
        self._founding_disks: set[tuple[str, str]] = set()
        self._identity: dict[str, str] = {}
        """The founding directories in the greetings that have identified the cluster."""

    def __getstate__(self) -> object:
        """For a client that is passed to another process. Other threads may add to the containers meanwhile."""
        if isinstance(self.credentials, SSLContext):
            raise SetupError(
                "Python cannot pass an SSLContext to another process, so a client with a certificate stays in its own; "
                "call connect in the worker, or start it with fork"
            )
        return {name: copy(value) for name, value in vars(self).items()}

    def wait_briefly_for_names(self) -> None:
        """Most lookups take less time than the pause after a failed attempt."""
        next(iter(self.lookups.values())).wait(_QUICK_LOOKUP_S)

    def note_greeting(self, address: Address, hello: Hello) -> None:
        """Raises BadInput. A cluster is known by the directories with which it was created, at whatever addresses.

        Any two majorities of the founders overlap, so a leader's greeting always shows whether it is a stranger.
        """
        if are_strangers(self._identity, hello.founding_disks):
            raise BadInput(
                "it belongs to another cluster than the one that this client has used, such as a new or restored one; "
                "start the nodes with their own directories, or connect again"
            )
        is_related = not self._founding_disks.isdisjoint(hello.founding_disks.items())
        if self._members not in ("", hello.members) and not is_related:
            raise BadInput("it belongs to another cluster than the node that answered first")
        self._members = hello.members
        if hello.identifies_cluster():
            self._identity = hello.founding_disks | self._identity
        self._founding_disks.update(hello.founding_disks.items())
        for node, text in enumerate(hello.addresses):
            with suppress(SetupError):
                self._note_advertised(node, parse_address(text))
        self._answered[hello.sender] = address
        self.note_tried(address)

    def note_tried(self, address: Address) -> None:
        self._untried.discard(address)
        known = self._answered.copy() if self._untried else self._advertised | self._answered
        for other in known.values():
            if other not in self.lookups:
                self.lookups[other] = Lookup(other)
        self.address_of_node = known

    def is_newcomer(self, node: int) -> bool:
        """Whether this node was added after all greetings so far."""
        return bool(self._advertised) and node >= 0 and node not in self._advertised

    def _note_advertised(self, node: int, address: Address) -> None:
        has_moved = self._advertised.get(node, address) != address
        if has_moved:
            self._answered.pop(node, None)
        self._advertised[node] = address
