"""The contents of a backup: a node's last snapshot, and the values chosen after it.

That is what a restart reads too. Making a backup therefore runs none of the user's code, and works even for a state
machine whose snapshots are refused.
"""

import msgspec
from msgspec.structs import replace

from paxos_impl import defaults
from paxos_impl.extensions.decrees import CHANGE, CHECKSUM, MEMBER
from paxos_impl.extensions.members import Members
from paxos_impl.messages import NO_NODE, Command, Value
from paxos_impl.storage.log import EMPTY_CHECKPOINT, Checkpoint

_MEMBERS_FIELD = 4
"""The position of the members in a snapshot (``sessions.StateWithMembers``)."""
_APPLIED_DECREE = Command(0, 0, 0, CHECKSUM, "")
_IGNORED_DECREE = Command(0, 0, 0, MEMBER, str(NO_NODE), "0")
"""Neither changes anything. They stand in for decrees, so that the checksum of all results stays the same."""


class Contents(msgspec.Struct, frozen=True):
    founders: int
    """The number of nodes with which the cluster was created."""
    snapshot_slot: int
    snapshot: bytes
    values: list[Value]
    """The values of the slots after ``snapshot_slot``."""
    history: bytes = b""
    """Which class has executed these commands, and with which results. Empty if that is not known."""

    @property
    def slot(self) -> int:
        return self.snapshot_slot + len(self.values)


def first_checkpoint(contents: Contents) -> Checkpoint:
    """The checkpoint from which each node of a new cluster starts. Nothing in it names a member of the old one."""
    members = Members(range(contents.founders), defaults.WINDOW)
    snapshot = contents.snapshot
    fields = msgspec.msgpack.decode(snapshot, type=list[msgspec.Raw]) if snapshot else []
    if len(fields) > _MEMBERS_FIELD:
        members.terms = msgspec.msgpack.decode(fields[_MEMBERS_FIELD], type=list[tuple[int, dict[int, int]]])
        fields[_MEMBERS_FIELD] = msgspec.Raw(msgspec.msgpack.encode([]))
        snapshot = msgspec.msgpack.encode(fields)

    def neutralised(slot: int, command: Command) -> Command:
        if command.f not in (MEMBER, CHANGE):
            return command
        return _APPLIED_DECREE if members.apply_decree(slot, command) else _IGNORED_DECREE

    chosen = []
    for slot, value in enumerate(contents.values, contents.snapshot_slot + 1):
        chosen.append((slot, tuple(neutralised(slot, command) for command in value)))
    slot = contents.snapshot_slot
    return replace(EMPTY_CHECKPOINT, slot=slot, state=snapshot, floor=slot, chosen=tuple(chosen), commit=contents.slot)
