"""The files in which a node records what its log has meant, so that other code cannot give it another meaning.

``history`` has one entry per line, as JSON after its checksum. Damaged lines are skipped, because appends are not synced:
they survive SIGKILL, but a power cut can lose the latest. That weakens the check of a replay, and loses no data.
After a clean stop, results and state are recorded up to the node's last vote. After a kill, the state is recorded at
its last examination (``snapshots.py``) or quick checksum (``state_sums.py``). Exceptions are not compared.

``parting-snapshot`` holds the state at the last clean stop. Code with a higher version starts from it, so that it need
not execute old commands. Other code ignores it, unless the node stopped before the snapshot of an upgrade was durable.
"""

import struct
import zlib
from binascii import hexlify
from collections.abc import Iterator
from contextlib import suppress

import msgspec

from paxos_impl.library.safety.fingerprints import Fingerprint
from paxos_impl.messages import Value
from paxos_impl.storage.files import Files

FILE_NAME = "history"
PARTING_NAME = "parting-snapshot"
ANY_VERSION = 0
"""The version of a parting snapshot from which any code starts."""
COMPACT_BYTES = 1 << 18
_PARTING_HEAD = struct.Struct("<QQ")
"""The slot, and the version of the code that wrote it."""


class Owner(msgspec.Struct, frozen=True, array_like=True, tag="owner"):
    name: str
    version: int
    digest: str
    """The ``Code.digest`` of the code that ran last."""
    inputs: dict[str, int] = {}
    """Its ``Inputs.sums``."""


class Results(msgspec.Struct, frozen=True, array_like=True, gc=False, tag="results"):
    slot: int
    commands: int
    """Identifies the slot's value, because the log may have only a vote for another one."""
    checksum: int
    """Covers all results up to this slot."""
    state_sum: int | None = None


class State(msgspec.Struct, frozen=True, array_like=True, tag="state"):
    slot: int
    version: int
    fingerprint: Fingerprint
    is_faithful: bool = False
    """A snapshot of this state is known to have been."""


class Forecast(msgspec.Struct, frozen=True, array_like=True, tag="forecast"):
    """What a stopping node's last votes give if they are chosen. The leader may have acknowledged them already."""

    results: list[Results]
    state: State | None


Entry = Owner | Results | State | Forecast
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(Entry).decode
_pack = msgspec.msgpack.Encoder().encode


def identify(value: Value) -> int:
    return zlib.crc32(_pack(value))


class History:
    def __init__(self, files: Files) -> None:
        self.files = files
        self.owner: Owner | None = None
        self.results: dict[int, Results] = {}
        self.states: dict[int, State] = {}
        self.forecast: Forecast | None = None
        self.unwritten: list[Entry] = []
        self._appended_bytes = 0

    def read(self) -> None:
        for entry in self._entries():
            if isinstance(entry, Owner):
                self.owner = entry
            elif isinstance(entry, Results):
                self.results[entry.slot] = entry
            elif isinstance(entry, State):
                self.states[entry.slot] = entry
            else:
                self.forecast = entry

    def _entries(self) -> Iterator[Entry]:
        if FILE_NAME not in self.files.names():
            return
        for line in self.files.read(FILE_NAME).split(b"\n"):
            if content := _unframe(line):
                yield _decode(content)

    def last_slot_with_state(self) -> int:
        summed = [slot for slot, entry in self.results.items() if entry.state_sum is not None]
        return max([*summed, *self.states], default=0)

    def set_owner(self, owner: Owner) -> None:
        if owner != self.owner:
            self.owner = owner
            self.unwritten.append(owner)
            self.flush()
            with suppress(OSError):
                self.files.sync(FILE_NAME)

    def add_state(self, state: State) -> None:
        self.states[state.slot] = state
        self.unwritten.append(state)
        self.flush()

    def flush(self) -> None:
        """A failed append is repeated with the next one. If the disk stays full, the log reports that."""
        if not self.unwritten:
            return
        data = _lines(self.unwritten)
        try:
            self.files.append(FILE_NAME, data)
        except OSError:
            return
        self.unwritten.clear()
        self._appended_bytes += len(data)

    def sync(self) -> None:
        """Make the entries and the parting snapshot survive a power cut. Raises OSError."""
        self.files.sync(FILE_NAME)
        self.files.sync_directory()

    def forget_after(self, slot: int) -> None:
        self.results = {at: entry for at, entry in self.results.items() if at <= slot}
        self.states = {at: entry for at, entry in self.states.items() if at <= slot}
        self.forecast = None

    def compact(self, snapshot_slot: int) -> None:
        """Drop what a durable snapshot has made unnecessary."""
        with suppress(OSError):
            if self._appended_bytes > COMPACT_BYTES:
                self.rewrite(snapshot_slot)

    def rewrite(self, first_slot: int = 0) -> None:
        """Replace the file, without the forecast and the slots before this one. Raises OSError."""
        self.results = {slot: entry for slot, entry in self.results.items() if slot >= first_slot}
        self.states = {slot: entry for slot, entry in self.states.items() if slot >= first_slot}
        entries: list[Entry] = [*self.results.values(), *self.states.values()]
        if self.owner is not None:
            entries.insert(0, self.owner)
        self._replace(FILE_NAME, _lines(entries))
        self.unwritten.clear()
        self._appended_bytes = 0

    def excerpt(self, last_slot: int) -> bytes:
        """A short file that checks a replay up to this slot, for a backup."""
        entries: list[Entry] = [self.owner] if self.owner else []
        for by_slot in (self.results, self.states):
            latest = max((slot for slot in by_slot if slot <= last_slot), default=None)
            if latest is not None:
                entries.append(by_slot[latest])
        return _lines(entries)

    def write_parting(self, slot: int, version: int, image: bytes) -> None:
        self._replace(PARTING_NAME, _frame(_PARTING_HEAD.pack(slot, version) + image))

    def read_parting(self, after_slot: int, before_version: int) -> bytes | None:
        """The parting snapshot, if it is intact, of a later slot, and from an earlier version."""
        if PARTING_NAME not in self.files.names():
            return None
        content = _unframe(self.files.read(PARTING_NAME))
        if not content:
            return None
        slot, version = _PARTING_HEAD.unpack_from(content)
        return content[_PARTING_HEAD.size :] if slot > after_slot and version < before_version else None

    def discard_parting(self, version: int) -> None:
        """Empty a parting snapshot that this version does not start from, because its replay may give another state."""
        if PARTING_NAME in self.files.names() and self.read_parting(0, version) is None:
            self._replace(PARTING_NAME, b"")

    def _replace(self, name: str, data: bytes) -> None:
        temporary = f"{name}.tmp"
        self.files.create(temporary)
        if data:
            self.files.append(temporary, data)
            self.files.sync(temporary)
        self.files.rename(temporary, name)


def _lines(entries: list[Entry]) -> bytes:
    """Each line begins with its line break, which also ends a torn line before it."""
    lines = []
    for entry in entries:
        content = _encode(entry)
        lines.append(b"\n%b %b" % (hexlify(zlib.crc32(content).to_bytes(4)), content))  # much faster than %08x
    return b"".join(lines)


def _frame(content: bytes) -> bytes:
    return b"%08x %b" % (zlib.crc32(content), content)


def _unframe(data: bytes) -> bytes:
    """The content, or nothing if it is damaged."""
    checksum, _, content = data.partition(b" ")
    return content if checksum == b"%08x" % zlib.crc32(content) else b""
