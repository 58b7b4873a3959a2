"""Counts the instances in which a certain mistake could have shown, from the acceptors' steps and the messages.

A situation is recognized by what leads to it, and not by the program's answer. So a correct program and one with that
mistake both reach it. If the record leaves open whether it has happened, it does not count.

Under a leader, one late message or one takeover may concern many instances. That is a single opportunity, so such
instances count once for each pair of ballots.
"""

import math
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import combinations, islice, pairwise
from typing import NamedTuple

from harness.programs.consensus.checkers.ballot_order import Ballot, Reading
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES
from harness.programs.consensus.checkers.step_timeline import StepTimeline
from harness.programs.consensus.checkers.vote_requests import Phase2, VoteRequests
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
    """From when on the step's reply can have been sent. That is never after its line."""
    has_read: Callable[[str, float], bool] = lambda acceptor, arrived_ns: True
    """Whether the acceptor has lived to read a message that arrived then."""

    def earliest_reply_ns(self, step: Step, node: str | None, until_ns: int) -> float:
        """The earliest time at which that node can have heard of the step, from what was sent up to ``until_ns``."""
        earliest_ns = self.earliest_ns(step)
        if self.arrivals is None or node is None:
            return earliest_ns
        sent = self.arrivals.sent(step.line.node, node, earliest_ns, until_ns)
        if node == step.line.node and not sent:
            return earliest_ns
        return min([one.arrived_ns for one in sent], default=math.inf)

    def latest_reply_ns(self, step: Step, node: str | None, until_ns: int) -> float:
        """The latest such time."""
        if self.arrivals is None or node is None:
            return math.inf
        reply = self.arrivals.first_sent(step.line.node, node, step.time_ns, until_ns)
        if reply is None and node == step.line.node and not self._may_have_sent_to_itself(step, until_ns):
            return step.time_ns
        return reply.arrived_ns if reply else math.inf

    def _may_have_sent_to_itself(self, step: Step, until_ns: int) -> bool:
        node = step.line.node
        if self.arrivals is None or not self.arrivals.first_sent(node, node, -math.inf, until_ns):
            return False
        return self.arrivals.first_sent(node, node, self.earliest_ns(step), until_ns) is not None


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
    anywhere: _Steps = {}
    for vote in votes if has_leader else ():
        anywhere.setdefault(reading[vote.ballot], {}).setdefault(vote.agent, vote)
    all_votes = _Index(anywhere, observed)
    common_promises = _Index(promised.get(ALL_INSTANCES, {}), observed)
    counts: Counter[str] = Counter()
    counted: set[_Opportunity] = set()
    for name, own_votes in voted.items():
        own_promises = _Index(promised[name], observed) if name in promised else common_promises
        instance = _Instance(own_promises, own_votes, electorate, observed)
        found = {*_in_phase_1(instance), *_near_quorums(instance)} if len(own_votes) > 1 else set()
        found.update(_late_requests(instance, all_votes if has_leader else _Index(own_votes, observed)))
        if not found:
            continue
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


class _Index:
    """Promises or votes, by their acceptor and by their proposer."""

    def __init__(self, steps: _Steps, observed: Observed) -> None:
        self.steps = steps
        self.highest = max(steps, default=())
        self._proposers = observed.proposers

    @cached_property
    def by_acceptor(self) -> defaultdict[str, StepTimeline]:
        own: dict[str, list[tuple[Ballot, Step]]] = defaultdict(list)
        for ballot, steps in self.steps.items():
            for acceptor, step in steps.items():
                own[acceptor].append((ballot, step))
        return defaultdict(StepTimeline, {acceptor: StepTimeline(steps) for acceptor, steps in own.items()})

    @cached_property
    def by_proposer(self) -> defaultdict[str | None, StepTimeline]:
        """Only the first step of each ballot."""
        own: dict[str | None, list[tuple[Ballot, Step]]] = defaultdict(list)
        for ballot, steps in self.steps.items():
            first = _first(steps)
            own[self._proposers.get(first.ballot)].append((ballot, first))
        return defaultdict(StepTimeline, {proposer: StepTimeline(steps) for proposer, steps in own.items()})

    @cached_property
    def naming_an_instance(self) -> list[Ballot]:
        return [ballot for ballot, steps in self.steps.items() if _first(steps).instance]


@dataclass
class _Instance:
    promises: _Index
    voted: _Steps
    electorate: Electorate
    observed: Observed
    phases_2: dict[Ballot, Phase2] = field(default_factory=dict)
    """Those that have been needed so far."""

    @property
    def promised(self) -> _Steps:
        return self.promises.steps

    @cached_property
    def unpromised_votes(self) -> _Index:
        """The votes in the ballots of which no promise was printed."""
        votes = {ballot: steps for ballot, steps in self.voted.items() if ballot not in self.promised}
        return _Index(votes, self.observed)

    def proposer_of(self, steps: dict[str, Step]) -> str | None:
        return self.observed.proposers.get(_first(steps).ballot)


# -- what a proposer can get wrong


class _LowerBallots:
    """What the ballots of an instance leave to the next higher one. They are added in ascending order."""

    def __init__(self, instance: _Instance) -> None:
        self._instance = instance
        self.open_until_ns: dict[str, float] = {}
        """Value -> until when one of the ballots could still choose it."""
        self.any_open_until_ns = -math.inf
        """From then on, every value is safe."""
        self._votes: dict[str, list[Step]] = defaultdict(list)
        """Acceptor -> each vote that was its highest at some time. Both their ballots and their times ascend."""

    def add(self, ballot: Ballot) -> None:
        votes = self._instance.voted[ballot]
        value = _first(votes).value
        until_ns = self._can_choose_until_ns(ballot)
        self.open_until_ns[value] = max(until_ns, self.open_until_ns.get(value, -math.inf))
        self.any_open_until_ns = max(until_ns, self.any_open_until_ns)
        for acceptor, vote in votes.items():
            own = self._votes[acceptor]
            while own and own[-1].time_ns >= vote.time_ns:
                own.pop()
            own.append(vote)

    def highest_vote(self, acceptor: str, by_ns: int) -> Step | None:
        own = self._votes[acceptor]
        count = bisect_right(own, by_ns, key=lambda vote: vote.time_ns)
        return own[count - 1] if count else None

    def _can_choose_until_ns(self, ballot: Ballot) -> float:
        """An acceptor that has not voted is free to do so until it promises a higher ballot."""
        instance = self._instance
        voters = instance.voted[ballot]
        missing = instance.electorate.vote_quorum - len(voters)
        if missing <= 0:
            return math.inf
        others = instance.electorate.acceptors.keys() - voters.keys() if instance.promised else ()
        free_until_ns = sorted(instance.promises.by_acceptor[other].first_above_ns(ballot) for other in others)
        return free_until_ns[-missing] if missing <= len(free_until_ns) else -math.inf


def _in_phase_1(instance: _Instance) -> Iterator[_Opportunity]:
    ballots = sorted(instance.voted)
    lowest = ballots[0]
    lower = _LowerBallots(instance)
    values = {_first(instance.voted[lowest]).value}
    has_one_value = len({vote.value for votes in instance.voted.values() for vote in votes.values()}) == 1
    for previous, ballot in pairwise(ballots):
        lower.add(previous)
        proposal = _first(instance.voted[ballot])
        values.add(proposal.value)
        if proposal.time_ns >= lower.any_open_until_ns:
            continue
        is_retry = len(values) == 1 and not _is_rival(instance, lowest, ballot)
        if is_retry and has_one_value and instance.observed.proposers:  # nothing that it can be told would count
            continue
        outcomes = [
            set(_with_reports(instance, _reports(instance, lower, ballot, quorum), lower, proposal.time_ns))
            for quorum in _possible_quorums(instance, ballot)
        ]
        certain = set.intersection(*outcomes) if outcomes else set()
        if is_retry:
            if situations.ADOPTED in certain and not instance.observed.proposers:
                yield _Opportunity(situations.ADOPTED_BY_ANYONE, lowest, ballot)
            certain &= {situations.DIFFERENT_REPORTS}
        yield from (_Opportunity(situation, lowest, ballot) for situation in certain)


def _with_reports(instance: _Instance, reports: list[_Report], lower: _LowerBallots, proposed_ns: int) -> Iterator[str]:
    binding = [report for report in reports if proposed_ns < lower.open_until_ns.get(report.vote.value, -math.inf)]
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
    promises = instance.promised.get(ballot, {})
    candidates: Collection[str] = promises
    if len(promises) < size:  # some were not printed
        candidates = instance.electorate.acceptors
    elif len(promises) > size:
        candidates = _first_to_be_heard(instance, promises, instance.voted[ballot])
    quorums = list(islice(combinations(candidates, size), MAX_QUORUMS + 1))
    return quorums if len(quorums) <= MAX_QUORUMS else []


def _first_to_be_heard(instance: _Instance, promises: dict[str, Step], votes: dict[str, Step]) -> Collection[str]:
    """The acceptors whose promises may have been in the first quorum."""
    size = instance.electorate.promise_quorum
    proposed_ns = _first(votes).time_ns
    proposer = instance.proposer_of(votes)
    observed = instance.observed
    heard_ns = {agent: observed.earliest_reply_ns(step, proposer, proposed_ns) for agent, step in promises.items()}
    in_time = [agent for agent in promises if heard_ns[agent] <= proposed_ns]
    if len(in_time) < size:  # some have taken a detour
        return promises
    if len(in_time) == size:
        return in_time
    latest_ns = sorted(observed.latest_reply_ns(promises[agent], proposer, proposed_ns) for agent in in_time)
    return [agent for agent in in_time if heard_ns[agent] <= latest_ns[size - 1]]


def _reports(instance: _Instance, lower: _LowerBallots, ballot: Ballot, quorum: Sequence[str]) -> list[_Report]:
    """An acceptor whose promise was not printed has given it after its lower votes, and before the ballot's first."""
    reports = []
    for acceptor in quorum:
        promise = instance.promised.get(ballot, {}).get(acceptor)
        promised_ns = (promise or _first(instance.voted[ballot])).time_ns
        vote = lower.highest_vote(acceptor, promised_ns)
        if vote and not instance.observed.may_be_lost(vote):
            reports.append(_Report(vote, promised_ns))
    return reports


def _is_rival(instance: _Instance, lowest: Ballot, ballot: Ballot) -> bool:
    """Whether the ballot's proposer has a value of its own. One that merely retries has nothing else to propose."""
    origin = instance.proposer_of(instance.voted[lowest])
    proposer = instance.proposer_of(instance.voted[ballot])
    return origin is not None and proposer in instance.observed.rivals and proposer != origin


# -- what an acceptor can get wrong


def _late_requests(instance: _Instance, binding_votes: _Index) -> Iterator[_Opportunity]:
    """``binding_votes``: those that hold an acceptor to their ballot in this instance, as a promise does."""
    for ballot in {*instance.voted, *instance.promises.naming_an_instance}:
        if ballot >= instance.promises.highest:
            continue
        votes = instance.voted.get(ballot, {})
        for acceptor in instance.electorate.acceptors:
            promises = instance.promises.by_acceptor[acceptor]
            own_vote = votes.get(acceptor)
            asked_until_ns = own_vote.time_ns if own_vote else math.inf
            if promises.first_above_ns(ballot) >= asked_until_ns:
                continue
            for arrived_ns in _request_arrivals_ns(instance, ballot, acceptor):
                yield from _at_acceptor(instance, ballot, promises, binding_votes.by_acceptor[acceptor], arrived_ns)
            yield from _votes_below_promise(instance, ballot, acceptor)


def _at_acceptor(
    instance: _Instance, ballot: Ballot, promises: StepTimeline, votes: StepTimeline, arrived_ns: float
) -> Iterator[_Opportunity]:
    latest = promises.latest_above(ballot, arrived_ns)
    if latest is None:
        return
    _, last = latest
    if instance.observed.may_be_lost(last) or not instance.observed.has_read(last.agent, arrived_ns):
        return
    highest_vote = votes.highest_before(arrived_ns)
    highest = max(promises.highest_before(arrived_ns), highest_vote)
    if not instance.electorate.has_restarted(last, arrived_ns):
        yield _Opportunity(situations.LOWER_BALLOT, ballot, highest)
    elif highest_vote <= ballot:  # a saved higher vote would stand in for the promise
        yield _Opportunity(situations.LOWER_AFTER_RESTART, ballot, highest)


def _request_arrivals_ns(instance: _Instance, ballot: Ballot, acceptor: str) -> list[float]:
    """When the ballot has asked this acceptor for a vote that it had not cast yet."""
    requests = instance.observed.requests
    votes = instance.voted.get(ballot, {})
    own_vote = votes.get(acceptor)
    if requests is None:
        return []
    node = instance.electorate.acceptors[acceptor]
    if ballot not in instance.phases_2:
        instance.phases_2[ballot] = _phase_2(instance, ballot)
    phase = instance.phases_2[ballot]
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
    indexes = instance.promises, instance.unpromised_votes
    own_ballots = (index.by_proposer[node] for index in indexes for node in (proposer, None))
    promised_ns = _quorum_ns(promises, instance.electorate.promise_quorum)
    return Phase2(
        begin_ns=promised_ns if promised_ns < math.inf else -math.inf,
        chosen_ns=_quorum_ns(votes, instance.electorate.vote_quorum),
        end_ns=min(timeline.first_above_ns(ballot) for timeline in own_ballots),
    )


def _votes_below_promise(instance: _Instance, ballot: Ballot, acceptor: str) -> Iterator[_Opportunity]:
    """Without the messages, the lines still show that another acceptor has voted below this one's promise."""
    votes = instance.voted.get(ballot, {})
    if instance.observed.requests is not None or not votes or acceptor in votes:
        return
    last_vote_ns = max(vote.time_ns for vote in votes.values())
    promises = instance.promises.by_acceptor[acceptor]
    if latest := promises.latest_above(ballot, before_ns=last_vote_ns + 1):  # a long duel has too many pairs of ballots
        higher, _ = latest
        yield _Opportunity(situations.VOTE_BELOW_PROMISE, ballot, higher)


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
    if any(vote.time_ns >= by_ns for vote in votes.values()) or not _were_heard(instance, votes, by_ns):
        return False
    return not any(map(instance.observed.may_be_lost, votes.values()))


def _were_heard(instance: _Instance, votes: dict[str, Step], by_ns: int) -> bool:
    observed = instance.observed
    if observed.arrivals is None:
        return True
    proposer = instance.proposer_of(votes)
    voters = {vote.line.node for vote in votes.values()}
    listeners = {proposer, *(node for node in observed.learners if node not in voters)} - {None}
    return any(
        all(observed.latest_reply_ns(vote, node, by_ns) <= by_ns for vote in votes.values()) for node in listeners
    )
