"""Dialer: decides when and where a node tries to connect to one peer."""

import threading
from contextlib import suppress

from paxos_impl.process.tcp.addresses import Address, Resolved

_LOOKUPS_BEFORE_WARNING = 20


class Dialer:
    """A host name is looked up in a thread, because a slow name server must not delay heartbeats."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self.is_connected = False
        """Whether a connection exists or is being made."""
        self._attempts = 0
        self._lookup: threading.Thread | None = None
        self._found: list[Resolved] = []
        with suppress(OSError):
            self._found = address.resolve(numeric_only=True)
        self._is_name = not self._found

    def next_target(self) -> Resolved | None:
        """The name's addresses in turn; None while it is unknown. Each call looks the name up again for the next."""
        if self._is_name and not (self._lookup and self._lookup.is_alive()):
            self._lookup = threading.Thread(target=self._look_up, daemon=True)
            self._lookup.start()
        found = self._found
        self._attempts += 1
        return found[self._attempts % len(found)] if found else None

    def has_failed_to_resolve(self) -> bool:
        return not self._found and self._attempts > _LOOKUPS_BEFORE_WARNING

    def _look_up(self) -> None:
        with suppress(OSError):
            self._found = self.address.resolve()
