"""The cluster's class, version, schema and level. They are replicated, so they change at the same slot on every node.

The *version* is the user's ``code_version``. The *level* is the library's own (``old_meanings.py``).

Rules
* The code changes by a decree, which a leader proposes once **every member** has announced that it runs that code.
  If one has already executed commands with it, the members compare their states first (``rollout.py``).
* A leader **takes no call below today's level**. It raises the level first, without waiting for the members.
* The decrees are checksum decrees with a key, and the notices are checksums of slots below 1.
* The schema and a level above 1 are in the decree's ``expected``, and in the last field of a snapshot.
"""

import zlib
from collections.abc import Callable
from typing import Any

import msgspec

from paxos_impl.extensions.decrees import CHECKSUM, CHECKSUMS
from paxos_impl.library.calls import AWAITS_UPGRADE, CALL, CallSessions
from paxos_impl.library.old_meanings import LEVEL, meaning_of
from paxos_impl.library.safety.code import Code, program_of
from paxos_impl.messages import BUSY, Ballot, Command, StateChecksum
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.promises import PromiseBook
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.context import Context
from paxos_impl.state.sessions import StateImage, StateWithMembers

NEW_CHECKSUM = "new-checksum"
"""Level 2 has begun, whose checksum of results ignores the order of dictionaries."""
UPGRADE = "upgrade"
"""The decree that sets the class, the version and the level."""
COMPARE_STATES = "compare-states"
"""The decree that restarts the checksum of results from a checksum of the state (``comparing.py``)."""
EXAMINE = "examine"
"""The decree after which every member examines its state, so that all can be compared at one slot."""
PLEASE_COMPARE_STATES = StateChecksum(slot=0, checksum=0, asks=True)


class _VersionedImage(StateWithMembers, array_like=True):
    code: tuple[str, int, int] = ("", 1, 0)
    extension: tuple[int, str] | None = None
    """The level and the schema."""


_decode = msgspec.msgpack.Decoder(_VersionedImage).decode


class VersionedState(CallSessions):
    store: Any
    code: Code
    """This node's code. The learner sets it."""

    def __init__(self, store: Any, max_sessions: int) -> None:
        super().__init__(store, max_sessions)
        self.decrees: set[str] = set()
        """The decrees that have taken effect in the current slot. The learner takes them."""
        self.examine_slot = 0
        """The slot of the last ``EXAMINE``."""
        self.added_fields: list[str] = []
        """Those that the last upgrade has added to the state."""
        self._set("", 1, 0, "")

    def _set(self, name: str, version: int, level: int, schema: str) -> None:
        if name:
            self.code.check_continues(name, version)
        self.store.use_schema(schema)
        self.name = name
        self.version = version
        self.level = level
        self.store.meaning = meaning_of(level, schema)
        if version > 1:
            self.store.machine.cluster_version = version

    def has_old_level(self) -> bool:
        return self.level < (1 if self.code.is_built_in else LEVEL)

    def is_current(self) -> bool:
        """Whether the cluster has moved on to this node's code."""
        is_own = (self.name, self.version) == (self.code.name, self.code.version)
        return is_own and self.store.transition is None and not self.has_old_level()

    def apply_decree(self, slot: int, decree: Command) -> bool:
        if decree.key == UPGRADE:
            name, version, level = decree.value
            level, schema = decree.expected or (level, "")
            if version < self.version:
                schema = self.store.schema
            is_new_code = version > self.version or self.name not in ("", name) or schema != self.store.schema
            if is_new_code and slot > 1:
                self.decrees.add(UPGRADE)
                transition = self.store.transition
                self.added_fields = transition.added_fields() if transition and schema == self.store.own_schema else []
            if self.level < LEVEL <= level and slot > 1:
                self.decrees.add(NEW_CHECKSUM)
            self._set(name, max(version, self.version), max(level, self.level), schema)
        elif decree.key == COMPARE_STATES:
            self.decrees.add(COMPARE_STATES)
        elif decree.key == EXAMINE and self.store.transition:
            self.decrees.add(EXAMINE)
            self.examine_slot = slot
        return super().apply_decree(slot, decree)

    def optional_fields(self) -> list[Any]:
        fields: list[Any] = [self.members.terms, (self.name, self.version, min(self.level, 1))]
        return [*fields, (self.level, self.store.schema)] if self.store.schema else fields

    def image(self, slot: int, outcomes: int) -> bytes:
        return self.encode([slot, outcomes, self.store.snapshot(), self.sessions, *self.optional_fields()])

    def restore(self, data: bytes) -> StateImage:
        image = _decode(data)
        name, version, level = image.code
        level, schema = image.extension or (level, "")
        self._set(name, version, level, schema)  # before the wrong class sees the state
        self.store.restore(image.data)
        self._set(name, version, level, schema)  # the user's restore may have replaced all attributes
        self.sessions = image.sessions
        self.members.terms = image.members
        self.decrees.clear()
        return image


class UpgradingProposer(Proposer):
    def __init__(self, context: Context, make_book: Callable[[], PromiseBook] = PromiseBook) -> None:
        super().__init__(context, make_book)
        self.code = program_of(context).code
        self.replicated: VersionedState | None = None
        """None with separate roles. Only a ``Cluster`` has those, and all of its agents run the same code."""
        self._schema = program_of(context).schema
        checksum = zlib.crc32((self.code.name + self._schema).encode(), 1)
        self._announcement = (-self.code.version, checksum)
        self._announcement_after_calls = (-self.code.version, checksum ^ 1)
        self._has_executed_calls: dict[int, bool] = {}
        self._same_code: dict[int, tuple[int, int]] = {}
        """Peer -> (its incarnation, the time) when it last announced this node's code."""
        self._upgrade: tuple[Ballot, int] | None = None
        """The ballot of the last upgrade that this node has proposed, and a slot that follows the inherited ones."""
        self.handlers[StateChecksum] = self.on_notice
        self.on_timer("announce", self.on_announcement_due)

    def start(self) -> None:
        super().start()
        self.on_announcement_due()

    def on_announcement_due(self) -> None:
        if self.replicated is None or self.replicated.is_current():
            return
        for peer in self.replicated.members.latest.keys() - {self.node}:
            self.send(peer, StateChecksum(*self.announcement(), asks=True))
        self.upgrade_if_due()
        self.set_timer("announce", self.config.heartbeat_ns)

    def announcement(self) -> tuple[int, int]:
        return self._announcement

    def on_unanimous(self) -> None:
        self.propose_upgrade()

    def on_notice(self, source: int, notice: StateChecksum) -> None:
        if notice == PLEASE_COMPARE_STATES:
            if self.replicated is None or self.replicated.is_current():
                self.propose_decree(COMPARE_STATES)
        elif (notice.slot, notice.checksum) in (self._announcement, self._announcement_after_calls):
            self._has_executed_calls[source] = (notice.slot, notice.checksum) != self._announcement
            self._same_code[source] = (self.local.incarnation_of(source), self.context.now_ns)
            if notice.asks:
                self.send(source, StateChecksum(*self.announcement()))

    def is_unanimous(self) -> bool:
        if self.replicated is None or program_of(self.context).runs_everywhere:
            return True
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        ready = {
            peer
            for peer, (incarnation, heard_ns) in self._same_code.items()
            if heard_ns >= since_ns and incarnation == self.local.incarnation_of(peer)
        }
        return self.replicated.members.latest.keys() <= ready | {self.node}

    def on_leading(self) -> None:
        """The decree precedes this leader's first command, so after a stopped upgrade all commands see the new version."""
        super().on_leading()
        if self.replicated is None or not self.replicated.is_current():
            self.upgrade_if_due()

    def upgrade_if_due(self) -> None:
        if self.is_unanimous():
            self.on_unanimous()
        state = self.replicated
        applied, _ = self.local.progress()
        if state is None or not state.has_old_level() or applied < self.slots.last_open:
            return
        if state.name:  # the members may still run that code
            self.propose_code(state.name, state.version, state.store.schema or self._schema)
        else:
            self.propose_upgrade()

    def take(self, command: Command) -> None:
        if command.f == CALL and not self.has_todays_level():
            self.upgrade_if_due()
            self.requests.reply(command, BUSY)
        elif self.read_only.skips_log(command):
            self.read_only.add(command)
        elif self.replicated and self.replicated.store.awaits_upgrade(command):
            self.requests.reply(command, BUSY, AWAITS_UPGRADE)
        else:
            self.requests.enqueue(command)

    def has_todays_level(self) -> bool:
        """A proposal is not enough: an election could lose it, and keep the call in the next slot."""
        if self.replicated is not None:
            return not self.replicated.has_old_level()
        if self._upgrade is None:
            return False
        ballot, slot = self._upgrade
        return ballot == self.leadership.ballot and self.slots.commit >= slot

    def propose_upgrade(self) -> None:
        self.propose_code(self.code.name, self.code.version, self._schema)

    def propose_code(self, name: str, version: int, schema: str) -> None:
        if self.may_propose_decree():
            self._upgrade = (self.leadership.ballot, self.slots.next_slot)
            self.propose_decree(UPGRADE, [name, version, 1], [LEVEL, schema] if schema else None)

    def may_propose_decree(self) -> bool:
        return self.leadership.state == LEADING and CHECKSUMS not in self.requests.in_progress

    def propose_decree(self, key: str, value: Any = None, extension: Any = None) -> None:
        if self.may_propose_decree():
            self.requests.enqueue(Command(CHECKSUMS, self.slots.next_slot, 0, CHECKSUM, key, value, extension))


class _Examination(msgspec.Struct, frozen=True):
    """An ``EXAMINE`` that this node has proposed. It says nothing about a peer that has restarted since."""

    incarnations: dict[int, int]
    ballot: Ballot
    slot: int


class SchemaProposer(UpgradingProposer):
    """The proposer for a user's class."""

    _examination: _Examination | None = None

    @property
    def rollout(self) -> Any:
        replica: Any = self.local
        return replica.learner.rollout

    def announcement(self) -> tuple[int, int]:
        return self._announcement_after_calls if self.rollout.has_executed_calls() else self._announcement

    def on_unanimous(self) -> None:
        if self.replicated is None or program_of(self.context).runs_everywhere:
            self.propose_upgrade()
            return
        peers = self.replicated.members.latest.keys() - {self.node}
        incarnations = {peer: self.local.incarnation_of(peer) for peer in peers}
        may_differ = any(self._has_executed_calls[peer] or self.rollout.has_executed_calls() for peer in peers)
        asked = self._examination
        if not may_differ:
            self.propose_upgrade()
        elif asked is None or asked.incarnations != incarnations:
            self.propose_examination(incarnations)
        elif self.rollout.have_equal_states(asked.slot):
            self.propose_upgrade()
        elif self.replicated.examine_slot < asked.slot and asked.ballot != self.leadership.ballot:
            self.propose_examination(incarnations)  # an election may have lost it

    def propose_examination(self, incarnations: dict[int, int]) -> None:
        if self.may_propose_decree():
            self._examination = _Examination(incarnations, self.leadership.ballot, self.slots.next_slot)
            self.propose_decree(EXAMINE)
