"""Decrees: internal commands, such as membership changes, that go through the log like client commands.

Only a leader proposes them, and they have no reply.
"""

from paxos_impl.messages import Command

MEMBER = "member"
"""Readmits the node ``key`` as a new member, starting with its incarnation ``value`` (``members.py``)."""
CHANGE = "change-members"
"""Adds the agents that ``key`` names with ``+``, and removes those with ``-`` (``members.Change``)."""
CHECKSUM = "checksum"
"""Every learner compares the checksum of its state after this slot with those of the others (``checksums.py``)."""
EPOCH = "epoch"
"""A new leader begins a new epoch (``epochs.py``)."""
DECREES = frozenset({MEMBER, CHANGE, CHECKSUM, EPOCH})
"""The values of ``Command.f`` that mark a decree."""


CHECKSUMS, EPOCHS = 1, 2
"""Pseudo client ids of checksum and epoch decrees.

With the seq (the slot, or the leader's ballot) they make each unique.
"""


def is_decree(command: Command) -> bool:
    return command.f in DECREES
