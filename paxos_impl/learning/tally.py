"""Counting votes: a value is chosen when a quorum accepted it *in one ballot*.

Votes are counted by sender, so a duplicate counts once, and by slot and ballot: votes of different ballots are never
added up, not even for the same value. Paxos Made Simple, section 2.3: learning a chosen value.
"""

from collections.abc import Callable, Collection

from paxos_impl.messages import Ballot, Value

QuorumTest = Callable[[Collection[int]], bool]


class Tally:
    """Votes by slot and ballot, for a learner that counts them itself."""

    def __init__(self, is_quorum: QuorumTest) -> None:
        self.is_quorum = is_quorum
        self.slots: dict[int, dict[Ballot, tuple[Value, set[int]]]] = {}

    def add(self, source: int, ballot: Ballot, slot: int, value: Value) -> Value | None:
        """Count one vote. Returns the value if a quorum has voted for it now."""
        by_ballot = self.slots.setdefault(slot, {})
        chosen, voters = by_ballot.setdefault(self.counted_under(ballot, value), (value, set()))
        voters.add(source)
        return chosen if self.is_quorum(voters) else None

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        """Votes are added up only within one ballot."""
        return ballot

    def forget(self, floor: int) -> None:
        """Drop the votes of slots up to ``floor``, which are chosen."""
        for slot in [slot for slot in self.slots if slot <= floor]:
            del self.slots[slot]
