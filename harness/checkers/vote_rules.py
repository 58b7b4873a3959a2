"""The rules about one instance's votes that the built-in Paxos and a user's Paxos share.

The caller says which votes form a quorum, because it knows the membership, and what a crash may have lost.
"""

from collections.abc import Callable, Mapping
from typing import Any, Protocol


class BallotVotes(Protocol):
    """The votes of one ballot in one instance."""

    def is_for(self, value: Any) -> bool: ...


def rival_ballot[Ballot: tuple[Any, ...], Votes: BallotVotes](
    ballots: Mapping[Ballot, Votes], ballot: Ballot, value: object, can_choose: Callable[[Votes], bool]
) -> Ballot | None:
    """A lower ballot that can choose another value. The value is safe only if there is none (Paxos Made Simple, P2b)."""
    for lower, votes in ballots.items():
        if lower < ballot and not votes.is_for(value) and can_choose(votes):
            return lower
    return None


def is_chosen[Ballot: tuple[Any, ...], Votes: BallotVotes](
    ballots: Mapping[Ballot, Votes], value: object, is_quorum: Callable[[Votes], bool]
) -> bool:
    """Whether a quorum has voted for the value in one ballot (Paxos Made Simple, 2.3)."""
    return any(votes.is_for(value) and is_quorum(votes) for votes in ballots.values())
