"""Decrees: internal commands, such as membership changes, that go through the log like client commands.

Only a leader proposes them, and they have no reply.
"""

from __future__ import annotations

from paxos_impl.messages import Command

MEMBER = "member"
"""Makes the node ``key`` a new member since the incarnation ``value`` (``members.py``)."""
CHANGE = "change-members"
"""Adds the agents that ``key`` names with ``+``, and removes those with ``-`` (``members.Change``)."""
CHECKSUM = "checksum"
"""Every learner compares the checksum of its state after this slot with those of the others (``checksums.py``)."""
EPOCH = "epoch"
"""A new leader begins a new epoch (``epochs.py``)."""
DECREES = frozenset({MEMBER, CHANGE, CHECKSUM, EPOCH})
"""The values of ``Command.f`` that mark a decree."""


CHECKSUMS, EPOCHS = 1, 2
"""The client ids of checksum and epoch decrees, which keep decrees unique. Their seq is the slot, or the leader's ballot."""


def is_decree(command: Command) -> bool:
    return command.f in DECREES
