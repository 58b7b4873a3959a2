"""Finds an acceptor or a proposer that has restarted, and takes no part after the faults.

The others go on without it, so neither progress nor a learner shows that it hangs. But a program need not use each of
its agents. So one is only missed if the run shows that the program did use them all, and even then it is a doubt.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.consensus.checkers.crashed_agents import crash_times, killed_children
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Request, Step, record_of
from harness.text.lists import joined


def silent_agents(case: Case, running: Collection[str], healed_ns: int) -> Iterator[str]:
    """A sentence about each. Call this once a value has been decided after the faults."""
    crashes_ns = {node: crash_times(case, node, ()) for node in running if not killed_children(case, node)}
    restarted = {node: times_ns[-1] for node, times_ns in crashes_ns.items() if times_ns}
    if restarted:
        yield from _silent_acceptors(record_of(case), restarted)
        yield from _silent_proposers(case, restarted, healed_ns)


def _silent_acceptors(record: ConsensusRecord, restarted: dict[str, int]) -> Iterator[str]:
    votes = record.steps("accepted")
    last_votes = list({vote.agent: vote for vote in votes}.values())
    acceptors = record.agents_like(last_votes)
    active = {vote.agent for vote in last_votes if vote.time_ns > restarted.get(vote.line.node, -1)}
    silent = [acceptor for acceptor, node in acceptors.items() if node in restarted and acceptor not in active]
    if silent and _were_all_asked(votes, set(acceptors)):
        yield f"{joined(silent)} cast no vote after a restart, although every acceptor had voted on most proposals"


def were_all_asked(votes: Sequence[Step], before_ns: int) -> bool:
    earlier = [vote for vote in votes if vote.time_ns < before_ns]
    return _were_all_asked(earlier, {vote.agent for vote in votes})


def _were_all_asked(votes: Sequence[Step], acceptors: set[str]) -> bool:
    """Whether most proposals got all votes while no acceptor had crashed. A thrifty leader asks only a quorum."""
    last_ns = {vote.agent: vote.time_ns for vote in votes if vote.line.incarnation == 1}
    until_ns = min(last_ns.values(), default=0)
    voters: dict[tuple[str, str], set[str]] = defaultdict(set)
    for vote in votes:
        if vote.time_ns <= until_ns or (vote.instance, vote.ballot) in voters:
            voters[vote.instance, vote.ballot].add(vote.agent)
    return 2 * sum(agents == acceptors for agents in voters.values()) > len(voters)


def _silent_proposers(case: Case, restarted: Collection[str], healed_ns: int) -> Iterator[str]:
    """With clients, the check ``recovery`` asks this of each node."""
    record = record_of(case)
    if not record.declared.has_load or record.declared.has_clients:
        return
    names = list(record.declared.roles)
    takers = {names.index(node): node for node in record.declared.takers}
    late = [request for request in record.requests if request.time_ns > healed_ns]
    answering = _served_at(late) | _refused_at(late)
    silent = [node for number, node in takers.items() if node in restarted and number not in answering]
    if not silent:
        return
    first_fault_ns = min((fault.start_ns for fault in Recording(case).faults), default=0)
    early = [request for request in record.requests if request.time_ns < first_fault_ns]
    if _served_at(early) >= takers.keys():
        yield f"no value that {joined(silent)} got after a restart was learned, although every node had served before"


def _served_at(requests: Sequence[Request]) -> set[int]:
    return {request.node for request in requests if request.learned_ns is not None}


def _refused_at(requests: Sequence[Request]) -> set[int]:
    offered_again = {node for request in requests for _, node in request.refusals}
    return offered_again | {request.node for request in requests if request.is_refused}
