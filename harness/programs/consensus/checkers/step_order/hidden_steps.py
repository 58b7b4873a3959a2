"""Decides whether a crash may have hidden a promise or a vote, so that the step was stored but never printed.

A crash can hide only a step that could have preceded it:

* A step that the acceptor prints later was not hidden, because the line comes before the reply.
* A promise was not hidden if the acceptor later takes a new step in a lower ballot.
* A vote cannot precede the submission of its value, or the first promise of its ballot.

The first two do not hold if the acceptor has gone on while its lines were waiting in a queue or a buffer.
"""

import math
from collections import defaultdict
from collections.abc import Mapping
from functools import cached_property

from harness.programs.consensus.checkers.ballot_order import Ballot, Reading
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.uncertainty import Gap, Uncertainty

ALL_INSTANCES = ""

_FirstSteps = dict[Ballot, dict[str, Step]]
"""Ballot -> acceptor -> its first line of the step."""


class HiddenSteps:
    def __init__(
        self,
        quorum: int,
        reading: Reading,
        uncertainty: Uncertainty,
        submitted_ns: Mapping[str, float],
        promises: list[Step],
        votes: list[Step],
    ) -> None:
        """``submitted_ns``: a value -> the earliest time of its submission, if that is known."""
        self._quorum = quorum
        self._reading = reading
        self._uncertainty = uncertainty
        self._submitted_ns = submitted_ns
        self._promises = promises
        self._votes = votes

    @cached_property
    def _is_promise_for_all(self) -> bool:
        return any(promise.instance == ALL_INSTANCES for promise in self._promises)

    @cached_property
    def _promised(self) -> dict[str, _FirstSteps]:
        return self._first_steps(self._promises)

    @cached_property
    def _last_new_step_ns(self) -> dict[tuple[str, str], dict[Ballot, float]]:
        """For each acceptor, scope and ballot: when the acceptor last took a step that was no repeat."""
        times_ns: dict[tuple[str, str], dict[Ballot, float]] = defaultdict(dict)
        for instance, ballots in (*self._promised.items(), *self._first_steps(self._votes).items()):
            for ballot, steps in ballots.items():
                for acceptor, step in steps.items():
                    last_ns = times_ns[acceptor, self._scope(instance)]
                    last_ns[ballot] = max(step.time_ns, last_ns.get(ballot, -math.inf))
        return times_ns

    def _first_steps(self, steps: list[Step]) -> dict[str, _FirstSteps]:
        firsts: dict[str, _FirstSteps] = defaultdict(dict)
        for step in steps:
            firsts[step.instance].setdefault(self._reading[step.ballot], {}).setdefault(step.agent, step)
        return firsts

    def _scope(self, instance: str) -> str:
        """The instances that a promise covers: only this one, or all of them."""
        return ALL_INSTANCES if self._is_promise_for_all else instance

    def may_have_promised(self, acceptor: str, vote: Step) -> bool:
        """Whether the acceptor may have promised the ballot of this vote before it, without printing that."""
        gaps = self._gaps(acceptor, vote)
        if not gaps:
            return False
        if any(gap.has_replied for gap in gaps):
            return True
        ballot = self._reading[vote.ballot]
        scope = self._scope(vote.instance)
        promises = self._promised[scope].get(ballot, {})
        if acceptor in promises:
            return False
        steps_ns = self._last_new_step_ns[acceptor, scope]
        possible_ns = max((time_ns for lower, time_ns in steps_ns.items() if lower < ballot), default=-math.inf)
        requested_ns = min(step.time_ns for step in (vote, *promises.values()))
        return _is_any_open(gaps, possible_ns, requested_ns)

    def may_have_voted(self, acceptor: str, vote: Step | None, decision: Step, *, prints_it_later: bool) -> bool:
        """Whether it may have joined this vote before the decision, without printing that. None: nobody printed one."""
        gaps = [gap for gap in self._gaps(acceptor, decision) if gap.has_replied or not prints_it_later]
        if not gaps:
            return False
        possible_ns = -math.inf
        requested_ns = decision.time_ns
        if vote is not None:
            possible_ns = self._phase_2_possible_ns(vote)
            requested_ns = min(vote.time_ns, decision.time_ns)
        if (submitted_ns := self._submitted_ns.get(decision.value)) is not None:
            return _is_any_open(gaps, max(possible_ns, min(requested_ns, submitted_ns)), submitted_ns)
        return _is_any_open(gaps, possible_ns, requested_ns)

    def may_be_repeat(self, vote: Step, promise: Step) -> bool:
        """Whether the acceptor may have cast the vote before the promise, and have lost that line in a crash."""
        gaps = [gap for gap in self._uncertainty.gaps(vote.agent) if gap.until_ns <= promise.time_ns]
        promises = self._promised[self._scope(vote.instance)].get(self._reading[vote.ballot], {})
        begun_ns = self._begun_ns(vote, promises) if promises else -math.inf
        possible_ns = max(begun_ns, self._submitted_ns.get(vote.value, -math.inf))
        return _is_any_open(gaps, possible_ns, requested_ns=vote.time_ns)

    def _gaps(self, acceptor: str, step: Step) -> list[Gap]:
        """Those that can have had an effect on this step."""
        return [gap for gap in self._uncertainty.gaps(acceptor) if gap.known_ns <= step.time_ns]

    def _phase_2_possible_ns(self, vote: Step) -> float:
        """Phase 1 needs a promise from each quorum. The lowest ballot may skip that phase."""
        ballot = self._reading[vote.ballot]
        ballots = self._promised[self._scope(vote.instance)]
        promises = ballots.get(ballot, {})
        if len(promises) < self._quorum or ballot == min(ballots):
            return -math.inf
        return self._begun_ns(vote, promises)

    def _begun_ns(self, vote: Step, promises: dict[str, Step]) -> float:
        """When the first of these steps of a ballot may have been taken. A line may repeat one that was lost."""
        repeated = (gap.known_ns for acceptor in promises for gap in self._gaps(acceptor, vote) if gap.has_replied)
        return min(*map(self._uncertainty.earliest_ns, (vote, *promises.values())), *repeated)


def _is_any_open(gaps: list[Gap], possible_ns: float, requested_ns: float) -> bool:
    """The step was impossible before ``possible_ns``. From ``requested_ns`` on, other lines show a request for it."""
    return any(gap.until_ns >= (max(possible_ns, requested_ns) if gap.needs_request else possible_ns) for gap in gaps)
