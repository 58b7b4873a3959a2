"""A snapshot of a large state, encoded in pieces between the events of the agent.

Rules
* It holds the state after one slot, however many slots are applied before its last piece is done. A stored value is
  never changed in place, so it is enough to freeze the dictionary.
* A piece takes about a millisecond, so that it does not delay heartbeats.

Source: Paxos Made Live, section 5.5 (snapshots are taken while the replica keeps running).
"""

from collections.abc import Mapping
from io import BytesIO
from itertools import islice
from typing import Any

from paxos_impl.sessions import StateMachine

PIECE_BYTES = 262_144
MAX_KEYS = 4096
"""The limit for keys encoded in one call."""


class Pieces:
    """A store's entries in batches, each sized from the previous batch's bytes.

    They grow slowly, in case an entry is huge.
    """

    def __init__(self, entries: Mapping[str, Any]) -> None:
        self.left = len(entries)
        self._entries = iter(entries.items())
        self._keys = 1

    def take(self) -> list[tuple[str, Any]]:
        taken = list(islice(self._entries, self._keys))
        self.left -= len(taken)
        return taken

    def note(self, size_bytes: int) -> None:
        """Adapt the batch size to the encoded size of the last batch."""
        self._keys = max(1, min(MAX_KEYS, 4 * self._keys, PIECE_BYTES // 4 * self._keys // size_bytes))


class ImageInPieces:
    """The content of the snapshot that ``StateMachine.image`` would give now, except for the order of keys."""

    def __init__(self, machine: StateMachine, slot: int, outcomes: int, room_bytes: int = 0) -> None:
        """``room_bytes``: the expected maximum size. Unused space costs nothing, but growing the buffer is slow."""
        self.slot = slot
        self._encode = machine.encode
        self.entries = machine.store.freeze()
        """The store's entries after ``slot``."""
        self._pieces = Pieces(self.entries)
        self._sessions = machine.encode(machine.sessions)
        self._members = machine.encode(machine.members.terms) if machine.members.terms else b""
        fields = b"\x95" if self._members else b"\x94"
        self._content = BytesIO(bytes(room_bytes))
        self._content.write(fields + machine.encode(slot) + machine.encode(outcomes))
        self._content.write(b"\xdf" + len(self.entries).to_bytes(4, "big"))

    @property
    def content(self) -> bytes:
        """The encoded snapshot.

        It shares the buffer, because copying it would take as long as encoding fifty pieces.
        """
        return self._content.getvalue()

    def step(self) -> bool:
        """Encode one more piece; returns whether it was the last one."""
        if not self._pieces.left:
            self._content.write(self._sessions + self._members)
            self._content.truncate()
            return True
        end = self._content.tell() + PIECE_BYTES
        while self._pieces.left and self._content.tell() < end:
            batch = dict(self._pieces.take())
            without_header = memoryview(self._encode(batch))[1 if len(batch) < 16 else 3 :]
            self._pieces.note(self._content.write(without_header))
        return False
