"""Who led when, as inferred from a run's record."""

from typing import NamedTuple


class Term(NamedTuple):
    ballot: str
    leader: str
    """The node, or an agent within the only node; empty if the record does not show it."""
    election_ns: int
    """The first promise of another ballot after the previous term's last choice. Without one, it is ``begin_ns``."""
    begin_ns: int
    """When a quorum had promised the ballot, or else its first vote."""
    chosen_ns: list[int]
    """When each of its values had the votes of a quorum."""
