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

from paxos_impl.state.sessions import StateMachine
from paxos_impl.storage.msgpack_headers import array_header, map_header, without_map_header

PIECE_BYTES = 262_144
MAX_KEYS = 4096
"""The limit for keys encoded in one call."""
_BATCH_BYTES = PIECE_BYTES // 4
"""A piece consists of several batches, so that it overshoots its size only a little."""
_MAX_GROWTH = 4
"""A batch has at most this many times the keys of the one before."""


class Pieces:
    """A store's entries in batches, each sized from the previous batch's bytes.

    They grow slowly, in case an entry is huge.
    """

    def __init__(self, entries: Mapping[str, Any]) -> None:
        self.left = len(entries)
        self._entries = iter(entries.items())
        self._batch_keys = 1

    def take(self) -> list[tuple[str, Any]]:
        taken = list(islice(self._entries, self._batch_keys))
        self.left -= len(taken)
        return taken

    def note(self, size_bytes: int) -> None:
        """Adapt the batch size to the encoded size of the last batch."""
        keys_that_fit = _BATCH_BYTES * self._batch_keys // size_bytes
        self._batch_keys = max(1, min(keys_that_fit, _MAX_GROWTH * self._batch_keys, MAX_KEYS))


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
        optional = machine.optional_fields()
        self._optional = b"".join(map(machine.encode, optional))
        fields = 4 + len(optional)  # after slot, outcomes, entries and sessions
        self._content = BytesIO(bytes(room_bytes))
        self._content.write(array_header(fields) + machine.encode(slot) + machine.encode(outcomes))
        self._content.write(map_header(len(self.entries)))

    @property
    def content(self) -> bytes:
        """The encoded snapshot.

        It shares the buffer, because copying it would take as long as encoding fifty pieces.
        """
        return self._content.getvalue()

    def step(self) -> bool:
        """Encode one more piece; returns whether it was the last one."""
        if not self._pieces.left:
            self._content.write(self._sessions + self._optional)
            self._content.truncate()  # drop the unused room
            return True
        end = self._content.tell() + PIECE_BYTES
        while self._pieces.left and self._content.tell() < end:
            batch = dict(self._pieces.take())
            encoded = without_map_header(self._encode(batch), len(batch))
            self._content.write(encoded)
            self._pieces.note(len(encoded))
        return False
