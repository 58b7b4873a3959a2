"""Dialer: decides when and where a node tries to connect to one peer."""

from paxos_impl.library.tcp.addresses import Address, Resolved
from paxos_impl.library.tcp.lookup import Lookup

_LOOKUPS_BEFORE_WARNING = 20


class Dialer:
    def __init__(self, address: Address) -> None:
        self.address = address
        self.is_connected = False
        """Whether a connection exists or is being made."""
        self._attempts = 0
        self._lookup = Lookup(address)

    def next_target(self) -> Resolved | None:
        """The name's addresses in turn; None while it is unknown. Each call looks the name up again for the next."""
        self._lookup.refresh()
        found = self._lookup.found
        self._attempts += 1
        return found[self._attempts % len(found)] if found else None

    def has_failed_to_resolve(self) -> bool:
        return not self._lookup.found and self._attempts > _LOOKUPS_BEFORE_WARNING
