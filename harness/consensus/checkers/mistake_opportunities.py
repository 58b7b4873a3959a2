"""Counts the instances in which a certain mistake could have shown, from the acceptors' promises and votes.

A situation is recognized by the steps that lead to it, and not by the program's answer. So a correct program and one
with that mistake both reach it. A request that every acceptor refuses leaves no line, and is not counted.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.consensus.checkers.ballot_order import Ballot, Reading
from harness.consensus.checkers.printed_record import Step
from harness.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES
from harness.record import situations
from harness.record.periods import Period

_Steps = dict[Ballot, dict[str, Step]]
"""Ballot -> acceptor -> its first such line, in the order of time."""


@dataclass(frozen=True)
class Electorate:
    acceptors: Sequence[str]
    vote_quorum: int
    downtimes: Mapping[str, Sequence[Period]]
    """Acceptor -> the time from each crash to the restart."""

    @property
    def promise_quorum(self) -> int:
        return len(self.acceptors) - self.vote_quorum + 1

    def has_restarted(self, earlier: Step, by_ns: int) -> bool:
        """Whether the acceptor has crashed since that step, and was back by then."""
        return any(earlier.time_ns <= begin and end <= by_ns for begin, end in self.downtimes.get(earlier.agent, ()))

    def is_down(self, acceptor: str, time_ns: int) -> bool:
        return any(begin < time_ns < end for begin, end in self.downtimes.get(acceptor, ()))


class _Report(NamedTuple):
    """An acceptor's last vote, and the promise that had to mention it."""

    vote: Step
    promise: Step


def count_exposures(
    promises: list[Step], votes: list[Step], reading: Reading, electorate: Electorate, proposers: Mapping[str, str]
) -> Counter[str]:
    """``proposers``: ballot -> its node, as far as that is known."""
    promised = _first_steps(promises, reading)
    counts: Counter[str] = Counter()
    for instance, voted in _first_steps(votes, reading).items():
        own_promises = promised.get(instance) or promised.get(ALL_INSTANCES, {})
        counts.update(set(_Instance(own_promises, voted, electorate, proposers).situations()))
    return counts


def _first_steps(steps: list[Step], reading: Reading) -> dict[str, _Steps]:
    by_instance: dict[str, _Steps] = defaultdict(dict)
    for step in steps:
        by_instance[step.instance].setdefault(reading[step.ballot], {}).setdefault(step.agent, step)
    return by_instance


def _first(steps: dict[str, Step]) -> Step:
    return next(iter(steps.values()))


class _Instance:
    def __init__(self, promised: _Steps, voted: _Steps, electorate: Electorate, proposers: Mapping[str, str]) -> None:
        self._promised = promised
        self._voted = voted
        self._electorate = electorate
        self._proposers = proposers

    def situations(self) -> Iterator[str]:
        for ballot in self._voted:
            yield from self._in_phase_1(ballot)
            yield from self._at_acceptors(ballot)
        if self._has_near_quorum():
            yield situations.VOTE_SHORT

    # -- what a proposer can get wrong

    def _in_phase_1(self, ballot: Ballot) -> Iterator[str]:
        reports = self._reports(ballot)
        open_values = self._open_values(ballot) if reports else set()
        binding = [report for report in reports if report.vote.value in open_values]
        if not binding:
            return
        if len({report.vote.value for report in reports}) > 1:
            yield situations.DIFFERENT_REPORTS
        if self._has_other_value(ballot):
            yield situations.ADOPTED
            if all(self._electorate.has_restarted(vote, promise.time_ns) for vote, promise in binding):
                yield situations.REPORT_AFTER_RESTART

    def _reports(self, ballot: Ballot) -> list[_Report]:
        """A proposer acts on the first quorum of promises. If none are printed, the voters stand in for them."""
        lower_ballots = sorted((lower for lower in self._voted if lower < ballot), reverse=True)
        promises = list((self._promised.get(ballot) or self._voted[ballot]).values())
        reports = []
        for promise in promises[: self._electorate.promise_quorum]:
            votes = filter(None, (self._voted[lower].get(promise.agent) for lower in lower_ballots))
            if vote := next((vote for vote in votes if vote.time_ns <= promise.time_ns), None):
                reports.append(_Report(vote, promise))
        return reports

    def _open_values(self, ballot: Ballot) -> set[str]:
        """Those that a lower ballot could still choose at this ballot's first vote. Without any, every value is safe."""
        time_ns = _first(self._voted[ballot]).time_ns
        highest: dict[str, Ballot] = dict.fromkeys(self._electorate.acceptors if self._promised else (), ())
        for promised, promises in self._promised.items():
            for acceptor in (acceptor for acceptor, promise in promises.items() if promise.time_ns <= time_ns):
                highest[acceptor] = max(promised, highest[acceptor])
        values = set()
        for lower, voters in self._voted.items():
            free = {acceptor for acceptor in highest if highest[acceptor] <= lower}
            if lower < ballot and len(voters.keys() | free) >= self._electorate.vote_quorum:
                values.add(_first(voters).value)
        return values

    def _has_other_value(self, ballot: Ballot) -> bool:
        """A proposer that merely retries has nothing else to propose."""
        firsts = [_first(voters) for lower, voters in sorted(self._voted.items()) if lower <= ballot]
        if len({vote.value for vote in firsts}) > 1:
            return True
        origin = self._proposers.get(firsts[0].ballot)
        proposer = self._proposers.get(firsts[-1].ballot)
        return bool(origin and proposer) and origin != proposer

    # -- what an acceptor can get wrong

    def _at_acceptors(self, ballot: Ballot) -> Iterator[str]:
        """A vote shows that the ballot's requests were still arriving, so the other acceptors may have got one too."""
        voters = self._voted[ballot]
        for vote in voters.values():
            last_promises = {promise.agent: promise for promise in _above(self._promised, ballot, vote.time_ns)}
            for acceptor, promise in last_promises.items():
                has_voted = acceptor in voters and voters[acceptor].time_ns < vote.time_ns
                if has_voted or self._electorate.is_down(acceptor, vote.time_ns):
                    continue
                if not self._electorate.has_restarted(promise, vote.time_ns):
                    yield situations.LOWER_BALLOT
                elif all(higher.agent != acceptor for higher in _above(self._voted, ballot, vote.time_ns)):
                    yield situations.LOWER_AFTER_RESTART  # a saved vote would stand in for the promise

    # -- what a learner can get wrong

    def _has_near_quorum(self) -> bool:
        """After a quorum, the learners may have stopped counting."""
        quorum = self._electorate.vote_quorum
        tallies = [[vote.time_ns for vote in voters.values()] for voters in self._voted.values()]
        chosen_ns = [times_ns[quorum - 1] for times_ns in tallies if len(times_ns) >= quorum]
        short_ns = [times_ns[-1] for times_ns in tallies if len(times_ns) == quorum - 1]
        return bool(short_ns and chosen_ns) and min(short_ns) < min(chosen_ns)


def _above(steps: _Steps, ballot: Ballot, before_ns: int) -> list[Step]:
    """The steps of higher ballots up to that time, the earliest first."""
    higher = (step for other, by_acceptor in steps.items() if other > ballot for step in by_acceptor.values())
    return sorted((step for step in higher if step.time_ns <= before_ns), key=lambda step: step.time_ns)
