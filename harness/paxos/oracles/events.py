"""The types of the fields of an event.

All events have the fields ``ballot``, ``slot``, ``value`` and ``extra``, whose meaning depends on the kind
(``EVENT_KINDS`` in ``harness/record/rows.py``). A handler annotates each field with what it reads there, or as
``Unused``. The fields are plain data, because they are stored. A tuple comes back from a file as a list.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple, TypedDict

from harness.record.rows import Ballot

Unused = object
"""A field that the handler does not read."""

# -- ``slot``, where it is not the one slot that the event is about ----------------------------------------------------

CommitIndex = int
"""The leader knows that all slots up to this one are chosen."""
FirstSlot = int
"""The event covers this slot and later ones."""
FirstFreeSlot = int
"""A new leader's first slot for new commands. It inherits the slots below."""
Floor = int
"""The log is compacted up to this slot."""
LastSlot = int
"""The last slot that a state or a snapshot includes."""

# -- ``value``, where it is not a batch of commands --------------------------------------------------------------------

Beat = int
"""The number of a heartbeat."""
Status = str
"""The status of a reply, such as "ok"."""
MemberChange = tuple[int, int]
"""(agent to add, agent to remove)"""

# -- ``extra`` ---------------------------------------------------------------------------------------------------------

AgentId = int
AgentIds = Sequence[int]
Checksum = int
Incarnation = int
StateDigest = int | None
"""None if the state was too large to hash."""
RequestId = tuple[int, int]
"""(client, sequence number)"""
Outcome = tuple[int, Sequence[tuple[int, str]]]
"""(checksum of the results, the index and reason of each skipped command)"""
RecoveredVotes = Sequence[tuple[int, Ballot]] | None
"""The slot and ballot of each vote in the log."""
AnsweredRead = tuple[int, int, str, int]
"""(client, sequence number, "index" or "lease", read index)"""
PromisePage = Sequence[Any] | None
"""The fields of ``ToldPromise``."""
HeardPromise = tuple[AgentId, int | None]
"""(acceptor, the first slot after this page, or None for the last page)"""
HeardChecksum = tuple[AgentId, Checksum]
"""(sender, its checksum)"""
HeardCatchUp = tuple[AgentId, bool]
"""(requester, whether the receiver can answer at once)"""
ToldCatchUp = tuple[AgentId, int]
"""(recipient, how often the sender's commit source has changed)"""

# In the following, None means that the message may have been delayed, or that the sender's clock is wrong.
ToldHeartbeat = tuple[int, list[AgentId] | None]
"""(stable slot, the agents that the leader has heard recently)"""
ToldAccept = tuple[AgentId, CommitIndex | None]
"""(recipient, the commit index in the message)"""
ToldFetch = tuple[AgentId, int] | None
"""(recipient, page of the snapshot)"""
LeaderContact = tuple[Ballot, int] | None
"""The ballot and time of the last message that the agent received from a leader."""


class Started(TypedDict, total=False):
    role: str
    commit: LastSlot


class Stopped(TypedDict, total=False):
    """Both keys are missing unless the agent exited cleanly."""

    commit: LastSlot
    state_digest: StateDigest


class ToldPromise(NamedTuple):
    """The ``extra`` of a ``told_promise`` event: one page of a promise."""

    is_last_page: bool
    votes: list[tuple[int, Any, bool]]
    """(slot, ballot, whether the value is known to be chosen)."""
    since: Any = None
    """Set if the acceptor claims that its votes have not changed since it promised this ballot."""


def recovered_commit(started: Started | None) -> int | None:
    """The last slot of the state that an agent starts with; None if the event does not say.

    ``started`` is the ``extra`` of that event, such as ``{"role": "replica", "commit": 40}``.
    """
    if isinstance(started, dict) and "commit" in started:
        return int(started["commit"])
    return None


def recovered_votes(recovered: RecoveredVotes) -> list[tuple[int, Ballot]]:
    """The (slot, ballot) of each vote that an acceptor has read from its log.

    ``recovered`` is the ``extra`` of that event, such as ``[[41, [3, 0]], [42, [3, 0]]]``.
    """
    return [(slot, (round_, owner)) for slot, (round_, owner) in recovered or ()]


def skipped_commands(applied: Outcome | None) -> dict[int, str]:
    """Why a learner did not execute some commands of a slot, keyed by their indexes in the slot's batch.

    ``applied`` is the ``extra`` of that event, such as ``[7315, [[2, "duplicate"]]]``.
    """
    if not applied:
        return {}
    _results_checksum, skipped = applied
    return dict(skipped)
