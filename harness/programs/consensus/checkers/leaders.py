"""Who led a ``Consensus`` when, and when it held elections, from the acceptors' promises and votes.

A *term* is a series of values that one ballot has chosen. The lines do not say whose ballot that is, so the leader is
inferred from where the values were submitted, who sent the requests, or who printed first. No verdict depends on it.

Times count from the start of the load.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from harness.checkers.case import Case
from harness.programs.consensus.checkers.ballot_owners import proposers_of
from harness.programs.consensus.checkers.ballot_series import quorums
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, record_of
from harness.programs.consensus.checkers.recorded_messages import arrivals_in
from harness.record.rows import NO_NODE
from harness.record.terms import Term
from nemesis.targets import majority_size

CLEAR_SHARE = 0.75
"""A node stands out if it was the first to print in at least this share of a ballot's instances."""


class _Choice(NamedTuple):
    first_vote: Step
    time_ns: int


def terms_of(case: Case) -> list[Term]:
    """In the order of time. There are none without the pattern ``accepted``."""
    record = record_of(case)
    votes = record.steps("accepted")
    promises = record.steps("promised")
    acceptors = record.declared.acceptors or len(record.agents_like(promises + votes))
    quorum = record.declared.vote_quorum or majority_size(acceptors)
    choices = _choices(votes, quorum)
    leaders = _leaders(case, record, promises, [choice.first_vote for choice in choices])
    # The quorum of phase 1 must meet each one of phase 2.
    prepared_ns = {(last.instance, last.ballot): last.time_ns for _, last in quorums(promises, acceptors - quorum + 1)}
    terms: list[Term] = []
    for ballot, series in groupby(choices, key=lambda choice: choice.first_vote.ballot):
        first, *later = series
        vote = first.first_vote
        won_ns = prepared_ns.get((vote.instance, ballot), prepared_ns.get(("", ballot), vote.time_ns))
        begin_ns = min(won_ns, vote.time_ns)
        if terms:
            begin_ns = max(begin_ns, terms[-1].chosen_ns[-1])
        election_ns = _election_ns(promises, terms[-1] if terms else None, begin_ns)
        chosen_ns = [choice.time_ns for choice in (first, *later)]
        terms.append(Term(ballot, leaders.get(ballot, ""), election_ns, begin_ns, chosen_ns))
    return terms


def _choices(votes: Iterable[Step], quorum: int) -> list[_Choice]:
    """Only the first choice of each instance counts. A later ballot merely repeats it."""
    choices: dict[str, _Choice] = {}
    for first, last in quorums(votes, quorum):
        if first.instance not in choices:
            choices[first.instance] = _Choice(first, last.time_ns)
    return list(choices.values())


def _election_ns(promises: Sequence[Step], previous: Term | None, won_ns: int) -> int:
    first = bisect_right(promises, previous.chosen_ns[-1], key=attrgetter("time_ns")) if previous else 0
    between = promises[first : bisect_left(promises, won_ns, key=attrgetter("time_ns"))]
    return next((step.time_ns for step in between if not previous or step.ballot != previous.ballot), won_ns)


def _leaders(
    case: Case, record: ConsensusRecord, promises: Sequence[Step], first_votes: Sequence[Step]
) -> dict[str, str]:
    """Ballot -> its node. ``first_votes`` has the first vote for each chosen value."""
    sources = _sources(record, case.roster.names)
    if not sources or any(len(set(nodes)) > 1 for nodes in sources.values()):  # nodes pass values on
        return _first_printers(record, promises, first_votes)
    given_to = {ballot: nodes[0] for ballot, nodes in sources.items()}
    if len(record.declared.takers) == 1 or _has_one_source_by_design(record, sources):
        return given_to
    # A ballot for each value has one source even if that has only passed the value on.
    first_printers = _first_printers(record, promises, first_votes)
    confirmed = {ballot: node for ballot, node in first_printers.items() if given_to.get(ballot) == node}
    return confirmed | _senders(case, record, [*promises, *record.steps("accepted")])


def _has_one_source_by_design(record: ConsensusRecord, sources: dict[str, list[str]]) -> bool:
    """Values go to the nodes in turn, so a ballot with more of them than there are nodes would have had several."""
    return any(len(nodes) > len(record.declared.takers) for nodes in sources.values())


def _senders(case: Case, record: ConsensusRecord, steps: Sequence[Step]) -> dict[str, str]:
    """Ballot -> the node that has sent its requests. Only virtual time records that."""
    arrivals = arrivals_in(case)
    if not any(arrivals.received(step.line.node, step.time_ns, limit=1) for step in steps):
        return {}
    return proposers_of(steps, arrivals, record.declared.takers, record.declared.takers)


def _first_printers(record: ConsensusRecord, promises: Sequence[Step], first_votes: Sequence[Step]) -> dict[str, str]:
    """Ballot -> the node that was first in two of these: promising it, voting in it, and learning its values."""
    first_promisers = {step.ballot: step.line.node for step in reversed(promises)}
    first_learners = {step.instance: step.line.node for step in reversed(record.decisions)}
    by_ballot: dict[str, list[Step]] = defaultdict(list)
    for vote in first_votes:
        by_ballot[vote.ballot].append(vote)
    leaders = {}
    for ballot, votes in by_ballot.items():
        first_voter = _standing_out([vote.line.node for vote in votes])
        first_learner = _standing_out([first_learners.get(vote.instance, "") for vote in votes])
        signs = [first_promisers.get(ballot, ""), first_voter, first_learner]
        for node in signs:
            if signs.count(node) >= 2 and node in record.declared.takers:
                leaders[ballot] = node
    return leaders


def _sources(record: ConsensusRecord, names: Sequence[str]) -> dict[str, list[str]]:
    """Ballot -> for each value that it was the first to propose, the node that was given that value."""
    given_to = {request.value: names[request.node] for request in record.requests if request.node != NO_NODE}
    sources: dict[str, list[str]] = defaultdict(list)
    first_ballots: dict[str, str] = {}
    for vote in record.steps("accepted"):
        first_ballots.setdefault(vote.value, vote.ballot)
    for value, ballot in first_ballots.items():
        for item in record.items_of(value):
            if item in given_to:
                sources[ballot].append(given_to.pop(item))
    return sources


def _standing_out(nodes: Sequence[str]) -> str:
    node = max(set(nodes), key=nodes.count)
    return node if nodes.count(node) >= CLEAR_SHARE * len(nodes) else ""
