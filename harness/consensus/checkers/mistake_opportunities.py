"""Counts the instances in which a certain mistake could have shown, from the acceptors' steps and the messages.

A situation is recognized by what leads to it, and not by the program's answer. So a correct program and one with that
mistake both reach it. If the record leaves open whether it has happened, it does not count.

Under a leader, one late message or one takeover may concern many instances. That is a single opportunity, so such
instances count once for each pair of ballots.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, islice
from typing import NamedTuple

from harness.consensus.checkers.ballot_order import Ballot, Reading
from harness.consensus.checkers.printed_record import Step
from harness.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES
from harness.consensus.checkers.vote_requests import Phase2, VoteRequests
from harness.record import situations
from harness.record.arrivals import Arrivals
from harness.record.periods import Period

MAX_QUORUMS = 200
"""A ballot whose proposer may have acted on more sets of promises is not counted."""

_Steps = dict[Ballot, dict[str, Step]]
"""Ballot -> acceptor -> its first such line, in the order of time."""


@dataclass(frozen=True)
class Electorate:
    acceptors: Mapping[str, str]
    """Acceptor -> its node."""
    vote_quorum: int
    downtimes: Mapping[str, Sequence[Period]]
    """Acceptor -> the time from each crash to the restart."""

    @property
    def promise_quorum(self) -> int:
        return len(self.acceptors) - self.vote_quorum + 1

    def has_restarted(self, earlier: Step, by_ns: float) -> bool:
        """Whether the acceptor has crashed since that step, and was back by then."""
        return any(earlier.time_ns <= begin and end <= by_ns for begin, end in self.downtimes.get(earlier.agent, ()))


@dataclass(frozen=True)
class Observed:
    """What a run shows beside the lines. The defaults are for a run whose messages were not recorded."""

    proposers: Mapping[str, str] = field(default_factory=dict)
    """Ballot -> its node, as far as that is known."""
    rivals: Collection[str] = ()
    """The nodes that have proposed a value of their own."""
    learners: Sequence[str] = ()
    """Their nodes."""
    arrivals: Arrivals | None = None
    requests: VoteRequests | None = None
    may_be_lost: Callable[[Step], bool] = lambda step: False
    """No rule can blame an acceptor for a step that a crash may have lost."""
    earliest_ns: Callable[[Step], float] = lambda step: step.time_ns
    """From when on the step's reply can have been sent."""
    has_read: Callable[[str, float], bool] = lambda acceptor, arrived_ns: True
    """Whether the acceptor has lived to read a message that arrived then."""

    def reply_ns(self, step: Step, node: str | None, until_ns: int) -> tuple[float, float]:
        """The earliest and the latest time at which that node can have heard of the step, up to ``until_ns``."""
        earliest_ns = self.earliest_ns(step)
        if self.arrivals is None or node is None:
            return earliest_ns, math.inf
        sent = self.arrivals.sent(step.line.node, node, earliest_ns, until_ns)
        if node == step.line.node and not sent:
            return earliest_ns, step.time_ns
        reply_ns = next((one.arrived_ns for one in sent if one.sent_ns >= step.time_ns), math.inf)
        return min((one.arrived_ns for one in sent), default=math.inf), reply_ns


class _Opportunity(NamedTuple):
    situation: str
    lower: Ballot
    higher: Ballot


class _Report(NamedTuple):
    """An acceptor's last vote, and the time by which it has given the promise that had to mention it."""

    vote: Step
    promised_ns: int


def count_exposures(
    promises: list[Step], votes: list[Step], reading: Reading, electorate: Electorate, observed: Observed
) -> Counter[str]:
    promised = _first_steps(promises, reading)
    voted = _first_steps(votes, reading)
    has_leader = promised.keys() <= {ALL_INSTANCES}
    anywhere = _first_steps([vote._replace(instance=ALL_INSTANCES) for vote in votes], reading)[ALL_INSTANCES]
    counts: Counter[str] = Counter()
    counted: set[_Opportunity] = set()
    for name, own_votes in voted.items():
        own_promises = promised.get(name) or promised.get(ALL_INSTANCES, {})
        instance = _Instance(own_promises, own_votes, electorate, observed)
        found = {*_in_phase_1(instance), *_near_quorums(instance)}
        found.update(_late_requests(instance, anywhere if has_leader else own_votes))
        counts.update({one.situation for one in found - counted})
        if has_leader:
            counted |= found
    return counts


def _first_steps(steps: list[Step], reading: Reading) -> dict[str, _Steps]:
    by_instance: dict[str, _Steps] = defaultdict(dict)
    for step in steps:
        by_instance[step.instance].setdefault(reading[step.ballot], {}).setdefault(step.agent, step)
    return by_instance


def _first(steps: dict[str, Step]) -> Step:
    return next(iter(steps.values()))


def _quorum_ns(steps: dict[str, Step], quorum: int) -> float:
    return list(steps.values())[quorum - 1].time_ns if len(steps) >= quorum else math.inf


class _Instance(NamedTuple):
    promised: _Steps
    voted: _Steps
    electorate: Electorate
    observed: Observed

    def proposer_of(self, steps: dict[str, Step]) -> str | None:
        return self.observed.proposers.get(_first(steps).ballot)


# -- what a proposer can get wrong


def _in_phase_1(instance: _Instance) -> Iterator[_Opportunity]:
    lowest, *later_ballots = sorted(instance.voted)
    for ballot in later_ballots:
        open_values = _open_values(instance, ballot)
        outcomes = [
            set(_with_reports(instance, _reports(instance, ballot, quorum), open_values))
            for quorum in (_possible_quorums(instance, ballot) if open_values else ())
        ]
        certain = set.intersection(*outcomes) if outcomes else set()
        if not _has_other_value(instance, ballot):
            certain &= {situations.DIFFERENT_REPORTS}
        yield from (_Opportunity(situation, lowest, ballot) for situation in certain)


def _with_reports(instance: _Instance, reports: list[_Report], open_values: set[str]) -> Iterator[str]:
    binding = [report for report in reports if report.vote.value in open_values]
    if not binding:
        return
    yield situations.ADOPTED
    if len({report.vote.value for report in reports}) > 1:
        yield situations.DIFFERENT_REPORTS
    if all(instance.electorate.has_restarted(report.vote, report.promised_ns) for report in binding):
        yield situations.REPORT_AFTER_RESTART


def _possible_quorums(instance: _Instance, ballot: Ballot) -> list[tuple[str, ...]]:
    """A proposer acts on the first quorum of promises that reaches it."""
    size = instance.electorate.promise_quorum
    votes = instance.voted[ballot]
    proposed_ns = _first(votes).time_ns
    proposer = instance.proposer_of(votes)
    promises = instance.promised.get(ballot, {})
    heard = {agent: instance.observed.reply_ns(promise, proposer, proposed_ns) for agent, promise in promises.items()}
    in_time = {agent: times_ns for agent, times_ns in heard.items() if times_ns[0] <= proposed_ns}
    latest_ns = sorted(latest for _, latest in in_time.values())
    if len(in_time) >= size:
        candidates = [agent for agent, (earliest_ns, _) in in_time.items() if earliest_ns <= latest_ns[size - 1]]
    else:  # some promises were not printed, or have taken a detour
        candidates = list(promises if len(promises) >= size else instance.electorate.acceptors)
    quorums = list(islice(combinations(candidates, size), MAX_QUORUMS + 1))
    return quorums if len(quorums) <= MAX_QUORUMS else []


def _reports(instance: _Instance, ballot: Ballot, quorum: Sequence[str]) -> list[_Report]:
    """An acceptor whose promise was not printed has given it after its lower votes, and before the ballot's first."""
    lower_ballots = sorted((lower for lower in instance.voted if lower < ballot), reverse=True)
    reports = []
    for acceptor in quorum:
        promise = instance.promised.get(ballot, {}).get(acceptor)
        promised_ns = (promise or _first(instance.voted[ballot])).time_ns
        votes = filter(None, (instance.voted[lower].get(acceptor) for lower in lower_ballots))
        vote = next((vote for vote in votes if vote.time_ns <= promised_ns), None)
        if vote and not instance.observed.may_be_lost(vote):
            reports.append(_Report(vote, promised_ns))
    return reports


def _open_values(instance: _Instance, ballot: Ballot) -> set[str]:
    """Those that a lower ballot could still choose at this ballot's first vote. Without any, every value is safe."""
    time_ns = _first(instance.voted[ballot]).time_ns
    highest: dict[str, Ballot] = dict.fromkeys(instance.electorate.acceptors if instance.promised else (), ())
    for promised, promises in instance.promised.items():
        for acceptor in (acceptor for acceptor, promise in promises.items() if promise.time_ns <= time_ns):
            highest[acceptor] = max(promised, highest[acceptor])
    values = set()
    for lower, voters in instance.voted.items():
        free = {acceptor for acceptor in highest if highest[acceptor] <= lower}
        if lower < ballot and len(voters.keys() | free) >= instance.electorate.vote_quorum:
            values.add(_first(voters).value)
    return values


def _has_other_value(instance: _Instance, ballot: Ballot) -> bool:
    """A proposer that merely retries has nothing else to propose."""
    firsts = [_first(voters) for lower, voters in sorted(instance.voted.items()) if lower <= ballot]
    if len({vote.value for vote in firsts}) > 1:
        return True
    observed = instance.observed
    origin = observed.proposers.get(firsts[0].ballot)
    proposer = observed.proposers.get(firsts[-1].ballot)
    return origin is not None and proposer in observed.rivals and proposer != origin


# -- what an acceptor can get wrong


def _late_requests(instance: _Instance, binding_votes: _Steps) -> Iterator[_Opportunity]:
    """``binding_votes``: those that hold an acceptor to their ballot in this instance, as a promise does."""
    highest = max(instance.promised, default=())
    unanswered = (ballot for ballot, promises in instance.promised.items() if _first(promises).instance)
    for ballot in {*instance.voted, *unanswered}:
        if ballot >= highest:
            continue
        for acceptor in instance.electorate.acceptors:
            promises = _above(instance.promised, ballot, acceptor)
            votes = _above(binding_votes, ballot, acceptor)
            for arrived_ns in _request_arrivals_ns(instance, ballot, acceptor) if promises else ():
                yield from _at_acceptor(instance, ballot, _until(promises, arrived_ns), votes, arrived_ns)
            yield from _votes_below_promise(instance, ballot, promises)


def _at_acceptor(
    instance: _Instance, ballot: Ballot, promises: dict[Ballot, Step], votes: dict[Ballot, Step], arrived_ns: float
) -> Iterator[_Opportunity]:
    if not promises:
        return
    last = max(promises.values(), key=lambda promise: promise.time_ns)
    if instance.observed.may_be_lost(last) or not instance.observed.has_read(last.agent, arrived_ns):
        return
    votes = _until(votes, arrived_ns)
    highest = max(promises | votes)
    if not instance.electorate.has_restarted(last, arrived_ns):
        yield _Opportunity(situations.LOWER_BALLOT, ballot, highest)
    elif not votes:  # a saved vote would stand in for the promise
        yield _Opportunity(situations.LOWER_AFTER_RESTART, ballot, highest)


def _request_arrivals_ns(instance: _Instance, ballot: Ballot, acceptor: str) -> list[float]:
    """When the ballot has asked this acceptor for a vote that it had not cast yet."""
    requests = instance.observed.requests
    votes = instance.voted.get(ballot, {})
    own_vote = votes.get(acceptor)
    if requests is None:
        return []
    node = instance.electorate.acceptors[acceptor]
    phase = _phase_2(instance, ballot)
    if votes:
        times_ns = requests.arrivals_ns(list(votes.values()), phase, node)
    elif phase.begin_ns > -math.inf:
        times_ns = requests.unanswered_arrivals_ns(_first(instance.promised[ballot]), phase, node)
    else:
        return []
    arrived_ns = (time_ns for time_ns in times_ns if time_ns < math.inf)
    return [time_ns for time_ns in arrived_ns if own_vote is None or time_ns <= own_vote.time_ns]


def _phase_2(instance: _Instance, ballot: Ballot) -> Phase2:
    promises = instance.promised.get(ballot, {})
    votes = instance.voted.get(ballot, {})
    proposer = instance.proposer_of(votes or promises)
    later = (steps for other, steps in (instance.voted | instance.promised).items() if other > ballot)
    own_later = (steps for steps in later if instance.proposer_of(steps) in (proposer, None))
    promised_ns = _quorum_ns(promises, instance.electorate.promise_quorum)
    return Phase2(
        begin_ns=promised_ns if promised_ns < math.inf else -math.inf,
        chosen_ns=_quorum_ns(votes, instance.electorate.vote_quorum),
        end_ns=min((_first(steps).time_ns for steps in own_later), default=math.inf),
    )


def _votes_below_promise(instance: _Instance, ballot: Ballot, promises: dict[Ballot, Step]) -> Iterator[_Opportunity]:
    """Without the messages, the lines still show that another acceptor has voted below this one's promise."""
    if instance.observed.requests is not None:
        return
    votes = instance.voted.get(ballot, {})
    for higher, promise in promises.items():
        if promise.agent not in votes and any(vote.time_ns >= promise.time_ns for vote in votes.values()):
            yield _Opportunity(situations.VOTE_BELOW_PROMISE, ballot, higher)


def _above(steps: _Steps, ballot: Ballot, acceptor: str) -> dict[Ballot, Step]:
    return {other: by_agent[acceptor] for other, by_agent in steps.items() if other > ballot and acceptor in by_agent}


def _until(steps: dict[Ballot, Step], time_ns: float) -> dict[Ballot, Step]:
    return {ballot: step for ballot, step in steps.items() if step.time_ns < time_ns}


# -- what a learner can get wrong


def _near_quorums(instance: _Instance) -> Iterator[_Opportunity]:
    """After a quorum, the learners may have stopped counting."""
    quorum = instance.electorate.vote_quorum
    chosen = min(instance.voted, key=lambda ballot: _quorum_ns(instance.voted[ballot], quorum))
    if len(instance.voted[chosen]) < quorum:
        return
    chosen_ns = int(_quorum_ns(instance.voted[chosen], quorum))
    for ballot, votes in instance.voted.items():
        if len(votes) == quorum - 1 and _were_counted(instance, votes, chosen_ns):
            yield _Opportunity(situations.VOTE_SHORT, ballot, chosen)


def _were_counted(instance: _Instance, votes: dict[str, Step], by_ns: int) -> bool:
    """Whether the proposer or a learner had heard of all these votes by then."""
    observed = instance.observed
    if any(vote.time_ns >= by_ns or observed.may_be_lost(vote) for vote in votes.values()):
        return False
    if observed.arrivals is None:
        return True
    proposer = instance.proposer_of(votes)
    voters = {vote.line.node for vote in votes.values()}
    listeners = {proposer, *(node for node in observed.learners if node not in voters)} - {None}
    return any(all(observed.reply_ns(vote, node, by_ns)[1] <= by_ns for vote in votes.values()) for node in listeners)
