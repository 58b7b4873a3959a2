"""Direct calls between the roles of one process. ``replica.py`` implements them for co-located roles."""

from typing import Any

from paxos_impl.extensions.members import Members
from paxos_impl.messages import Ballot, Command, Value
from paxos_impl.state.sessions import Outcome


class LocalRoles:
    """What a role may ask the other roles in its own process.

    This base class is for a role that has a process of its own (classic deployment).

    Only calls that need no durability are direct. Everything else is a message from the node to itself, which waits at
    the send barrier like any other.
    """

    def progress(self) -> tuple[int, int]:
        """(slots applied, slots covered by a durable snapshot) by the learner of this process."""
        return 0, 0

    def chosen_in_log(self) -> int:
        """Every slot up to this is chosen, and the log of this process holds its chosen value."""
        return 0

    def learned(self) -> int | None:
        """Every slot up to this was learned in this process; None if it has no learner."""
        return None

    def learn(self, slot: int, ballot: Ballot | None, value: Value) -> bool:
        """Give a chosen value to the learner of this process. False if there is none."""
        return False

    def outcome_of(self, command: Command) -> Outcome | None:
        """The outcome of a command that was executed already, if it is known here."""
        return None

    def on_peer_compacted(self, source: int, floor: int) -> None:
        """Node ``source`` has compacted its log up to slot ``floor``, which is above what is known here."""

    def promised_other_node(self) -> bool:
        """Whether the acceptor of this process has promised another node's ballot within the last election timeout."""
        return False

    def ask_for_missing_values(self) -> None:
        """Request missing chosen values.

        Called when this node has lost its disk or believes that it is not a member, and hears no leader.
        """

    def last_progress_ns(self) -> int:
        """When the learner of this process last received missing data, or began to request it."""
        return 0

    def members(self) -> Members:
        """The members by slot, as far as this process has applied the log. Co-located roles only."""
        raise NotImplementedError

    def incarnation_of(self, node: int) -> int:
        """The incarnation of the node's latest message."""
        return 0

    def read(self, command: Command) -> Any:
        """Execute a read against the current state of this process. Co-located roles only."""
        raise NotImplementedError

    def is_sound(self) -> bool:
        """As far as is known, the state in this process is not damaged (``checksums.py``)."""
        return True

    def awaits_checksums(self) -> bool:
        """Whether this process is computing a state checksum, or slower processes may still be computing theirs."""
        return False

    def is_saving_large_state(self) -> bool:
        """Whether this process is encoding or writing a large snapshot, which delays its other work."""
        return False

    def last_checksum(self) -> int:
        """The slot at which this process finished its latest state checksum."""
        return 0

    def answers_clients(self) -> bool:
        """Whether this process's learner answers clients.

        With separate roles all learners do, and the first answer counts.
        """
        return True
