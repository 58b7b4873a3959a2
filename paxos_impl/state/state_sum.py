"""The checksum of a whole state after one slot, computed in pieces between the events of the agent.

Rules
* It covers the state after **exactly one slot**, however many slots are applied before its last piece is done. A stored
  value is never changed in place, so it is enough to freeze the dictionary.
* Every entry is read from memory again each time, so damage in an unused entry is detected too.

Source: Paxos Made Live, section 6.2 (checksums of the replicas' databases).
"""

from collections.abc import Mapping
from typing import Any

from paxos_impl.state.image import PIECE_BYTES, Pieces
from paxos_impl.state.sessions import StateMachine


class StateSum:
    """``total`` is the checksum when ``step`` has returned True."""

    def __init__(
        self, machine: StateMachine, slot: int, outcomes: int, entries: Mapping[str, Any] | None = None
    ) -> None:
        """``entries``: the store's entries, if they are already frozen."""
        self.slot = slot
        self.total = machine.checksum_of_rest(outcomes)
        self._machine = machine
        self._pieces = Pieces(machine.store.freeze() if entries is None else entries)
        self.piece_bytes = 0
        """The size of the last piece, which a long list can make larger than usual."""

    def step(self) -> bool:
        """Add one more piece; returns whether it was the last one."""
        self.piece_bytes = 0
        while self._pieces.left and self.piece_bytes < PIECE_BYTES:
            before = self._machine.coded_bytes
            self.total += self._machine.checksum_of(self._pieces.take())
            size_bytes = max(1, self._machine.coded_bytes - before)
            self._pieces.note(size_bytes)
            self.piece_bytes += size_bytes
        return not self._pieces.left
