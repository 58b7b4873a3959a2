"""Whose ballot is it? The lines do not say that, but each promise and vote follows a message from its proposer.

Another message may arrive in between. So a ballot gets a proposer only if most of its lines point to the same node.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable

from harness.consensus.checkers.printed_record import Step
from nemesis.triggers.printed_ballots import Ballot, parts_of

CLEAR_SHARE = 0.75


def proposers_of(
    steps: Iterable[Step], last_sender: Callable[[str, int], str], nodes: Collection[str], takers: Collection[str]
) -> dict[str, str]:
    """Ballot -> its node. An acceptor that takes values may also have answered its own request, without a message."""
    by_ballot: dict[Ballot, list[Step]] = defaultdict(list)
    for step in steps:
        by_ballot[parts_of(step.ballot)].append(step)
    proposers = {}
    for own_steps in by_ballot.values():
        signs: Counter[str] = Counter()
        for step in own_steps:
            node = step.line.node
            suspects = {last_sender(node, step.time_ns)}
            if node in takers:
                suspects.add(node)
            signs.update(suspect for suspect in suspects if suspect in nodes)
        most = max(signs.values(), default=0)
        leading = [node for node, times in signs.items() if times == most]
        if len(leading) == 1 and most >= CLEAR_SHARE * len(own_steps):
            proposers.update((step.ballot, leading[0]) for step in own_steps)
    return proposers
