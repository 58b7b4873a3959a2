"""Client sessions: a command is executed once, however often its retries are chosen.

Rules (Ongaro's thesis, section 6.3, for a log of commands; The Part-Time Parliament leaves it to the application)
* ``open`` is a command like any other. The session's id is the place in the log where it was executed, so an id is
  never used twice.
* A session remembers its last command and the result. The same seq again gets that result; a lower seq is not
  executed.
* A read changes nothing, so its result is not kept: a retry reads again, at its new position in the log.
* Large results of other commands are kept for the most recently used sessions, up to 1 kB times ``max_sessions``:
  4 MB by default.
* There are at most ``max_sessions``. The least recently used one is evicted, *by log order*, never by a clock. A
  command of a removed session is not executed, and its client is notified.
* Sessions are part of the state: every snapshot has them.
"""

import zlib
from collections.abc import Iterable, MutableMapping
from typing import Any

import msgspec

from paxos_impl.extensions.decrees import CHECKSUM, DECREES, EPOCH
from paxos_impl.extensions.epochs import Epochs, epoch_of
from paxos_impl.extensions.members import Members
from paxos_impl.extensions.multi_op import READ_TOO_MUCH, reads_too_much
from paxos_impl.messages import EXPIRED, NEW_EPOCH, OK, Command
from paxos_impl.state.kv import MAX_TEXT_BYTES, KeyValueStore, length_of

APPLIED = "applied"
DUPLICATE = "duplicate"
OUTDATED = "outdated"

CLOSE = "close"
"""The command with which a client of the library releases its session."""

PLACES_IN_VALUE = 1 << 16
"""More than the commands in one slot, so that slot and place combine into a unique session id."""
FORGOTTEN = "forgotten"
"""A placeholder for a result that is not kept. It is unambiguous, because no mutating command returns a string."""

KEPT_BYTES_PER_SESSION = 1024
SHORT_RESULT_BYTES = 256
"""A result up to this size is kept as long as its session."""


class Outcome(msgspec.Struct, array_like=True, gc=False):
    """The result of executing a command.

    ``how``: applied, duplicate, expired or outdated; ``status`` goes to the client.
    """

    how: str
    status: str
    result: Any


class Session(msgspec.Struct, array_like=True):
    id: int
    seq: int
    result: Any


class StateImage(msgspec.Struct, array_like=True):
    """The whole state after ``slot``: the content of a snapshot."""

    slot: int
    outcomes: int
    """Checksum over the results of all commands so far."""
    data: dict[str, Any]
    sessions: dict[int, Session]


class StateWithMembers(StateImage, array_like=True):
    """The snapshot of a cluster whose membership has changed."""

    members: list[tuple[int, dict[int, int]]] = []
    """The memberships by first slot, as in ``Members.terms``."""


class StateMachine(Epochs):
    """The store, its sessions, and the members of the cluster."""

    def __init__(self, store: KeyValueStore, max_sessions: int) -> None:
        self.store = store
        self.sessions: dict[int, Session] = {}
        """Client -> session, least recently used first."""
        self.max_sessions = max_sessions
        self.members = Members()
        self.coded_bytes = 0
        """The bytes of state encoded or decoded so far. The simulator charges time for them."""

    def execute(self, slot: int, place: int, command: Command) -> Outcome:
        """Run one chosen command, the ``place``-th of ``slot``'s value."""
        if command.f == "open":
            return self.open(slot, place, command)
        if command.f in DECREES:
            return Outcome(APPLIED if self.apply_decree(slot, command) else DUPLICATE, OK, None)
        session = self.session_of(command)
        if session is None:
            return self.without_session(command)
        if command.f == CLOSE:
            del self.sessions[command.client]
            return Outcome(APPLIED, OK, None)
        if self.is_duplicate(session, command):
            return self.answer_again(session, command)
        if command.expected and self.is_outdated(command):
            if (epoch_of(command) or 0) > self.epoch():
                self.remember(session, command, FORGOTTEN)  # or a late copy would run once that epoch begins
            return self.refuse(command)
        result = self.store.execute(command)
        if command.f == "multi" and reads_too_much(result):
            self.remember(session, command, FORGOTTEN)
            return Outcome(APPLIED, EXPIRED, READ_TOO_MUCH)
        self.remember(session, command, result)
        return Outcome(APPLIED, OK, result)

    def apply_decree(self, slot: int, decree: Command) -> bool:
        """Apply a decree. Returns False if it had no effect."""
        if decree.f == EPOCH:
            self.begin_epoch(slot)
        return decree.f in (EPOCH, CHECKSUM) or self.members.apply_decree(slot, decree)

    def entries(self) -> MutableMapping[str, Any]:
        return self.store.data

    def refuse(self, command: Command) -> Outcome:
        """A new epoch has begun: the command has no effect, and its client receives the epoch (PML section 5.3)."""
        return Outcome(OUTDATED, NEW_EPOCH, self.epoch())

    def open(self, slot: int, place: int, command: Command) -> Outcome:
        """Each client gets one session, however often it asks. The session's id is its position in the log."""
        session = self.sessions.get(command.client)
        if session is not None:
            return Outcome(DUPLICATE, OK, session.id)
        session = Session(slot * PLACES_IN_VALUE + place, 0, None)
        self.sessions[command.client] = session
        while len(self.sessions) > self.max_sessions:
            del self.sessions[self.session_to_evict()]
        return Outcome(APPLIED, OK, session.id)

    def session_of(self, command: Command) -> Session | None:
        """The session that the command names, if it is still its client's session."""
        session = self.sessions.get(command.client)
        return session if session is not None and session.id == command.session else None

    def without_session(self, command: Command) -> Outcome:
        """The session is gone, so it is unknown whether an earlier attempt was executed.

        This attempt is not executed.
        """
        return Outcome(EXPIRED, EXPIRED, None)

    def is_duplicate(self, session: Session, command: Command) -> bool:
        """Each sequence number is executed at most once, and never after a higher one."""
        return command.seq <= session.seq

    def answer_again(self, session: Session, command: Command) -> Outcome:
        """A retry gets the result of the first execution. Results of older commands are not kept."""
        if command.seq != session.seq or session.result == FORGOTTEN:
            return Outcome(DUPLICATE, EXPIRED, None)
        if command.f == "read":
            return Outcome(DUPLICATE, OK, self.store.execute(command))
        return Outcome(DUPLICATE, OK, session.result)

    def remember(self, session: Session, command: Command, result: Any) -> None:
        """The result is stored in the state together with its effect, so that every replica answers a retry alike."""
        session.seq = command.seq
        session.result = None if result is None else self.result_to_keep(command, result)
        self.sessions[command.client] = self.sessions.pop(command.client)  # now the most recently used

    def result_to_keep(self, command: Command, result: Any) -> Any:
        """Sessions are part of every snapshot, and a client may stay idle forever.

        So the result of a read is not kept, nor is a long list that a compare-and-set found. A retry of the latter gets
        an unknown outcome.
        """
        if command.f == "read":
            return None
        if command.f == "cas":
            _, seen = result
            if isinstance(seen, list) and length_of(seen) > MAX_TEXT_BYTES:
                return FORGOTTEN
        return result

    def forget_long_results(self) -> None:
        """Drop old large results, because their clients may never return.

        Every replica calls this after the same slots.
        """
        room = self.max_sessions * KEPT_BYTES_PER_SESSION
        for session in reversed(self.sessions.values()):
            if type(session.result) is list and (size := len(_encode(session.result))) > SHORT_RESULT_BYTES:
                if room <= 0:
                    session.result = FORGOTTEN
                room -= size

    def session_to_evict(self) -> int:
        """The client with the least recently used session, in the order of the log."""
        return next(iter(self.sessions))

    def cached(self, command: Command) -> Outcome | None:
        """The stored result, for a retry that reaches the leader. None for a read, which is proposed again."""
        session = self.sessions.get(command.client)
        if session is None or session.id != command.session or command.seq != session.seq:
            return None
        return None if command.f == "read" else self.answer_again(session, command)

    def digest(self) -> int:
        """Checksum of the whole state, including the order of the sessions.

        It is computed from the live state, not from a snapshot, so it detects a snapshot that omits something.
        """
        state = [sorted(self.store.data.items()), self.sessions]
        return zlib.crc32(self.encode([*state, self.members.terms] if self.members.terms else state))

    def checksum_of(self, entries: Iterable[tuple[str, Any]]) -> int:
        """The checksum of some entries of the store. It ignores their order, which changes after a restart."""
        encode, crc32 = self.encode, zlib.crc32
        return sum([crc32(encode(entry)) for entry in entries])

    def checksum_of_rest(self, outcomes: int) -> int:
        """The checksum of the rest of a snapshot: the results so far, the sessions in order, and the membership."""
        return zlib.crc32(self.encode([outcomes, self.sessions, self.members.terms]))

    def clear(self) -> None:
        self.store.restore({})
        self.sessions = {}
        self.members.terms = []

    def image(self, slot: int, outcomes: int) -> bytes:
        """The content of a snapshot that covers slots <= ``slot``."""
        data = self.store.snapshot()
        members = self.members.terms
        if members:
            return self.encode(StateWithMembers(slot, outcomes, data, self.sessions, members))
        return self.encode(StateImage(slot, outcomes, data, self.sessions))

    def optional_fields(self) -> list[Any]:
        """The fields of a snapshot after those of ``StateImage``: the members, if they have ever changed."""
        return [self.members.terms] if self.members.terms else []

    def encode(self, state: Any) -> bytes:
        """All state is encoded here, so that its size is counted."""
        data = _encode(state)
        self.coded_bytes += len(data)
        return data

    def restore(self, data: bytes) -> StateImage:
        """Replace the state by that of a snapshot. Returns the snapshot."""
        image = _decode(data)
        self.coded_bytes += len(data)
        self.store.restore(image.data)
        self.sessions = image.sessions
        self.members.terms = image.members
        return image


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(StateWithMembers).decode
