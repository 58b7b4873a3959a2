"""Decides whether a crash may have hidden a promise or a vote, so that the step was stored but never printed.

A crash can hide only a step that could have preceded it:

* A step that the acceptor prints later was not hidden, because the line comes before the reply.
* A promise was not hidden if the acceptor later takes a new step in a lower ballot.
* A vote cannot precede the submission of its value, or the first promise of its ballot.
"""

import math
from collections import defaultdict

from harness.checkers.consensus.ballots import Ballot, Reading
from harness.checkers.consensus.doubts import Doubts
from harness.checkers.consensus.record import Step

ALL_INSTANCES = ""

_FirstTimes = dict[Ballot, dict[str, int]]
"""Ballot -> acceptor -> when it first printed the step."""


class HiddenSteps:
    def __init__(self, quorum: int, reading: Reading, doubts: Doubts, promises: list[Step], votes: list[Step]) -> None:
        self._quorum = quorum
        self._reading = reading
        self._doubts = doubts
        self._is_promise_for_all = any(promise.instance == ALL_INSTANCES for promise in promises)
        self._promised = self._first_times(promises)
        self._voted = self._first_times(votes)
        self._last_new_step_ns: dict[tuple[str, str], dict[Ballot, int]] = defaultdict(dict)
        """For each acceptor, scope and ballot: when the acceptor last printed a promise or vote that was no repeat."""
        for instance, ballots in (*self._promised.items(), *self._voted.items()):
            for ballot, times_ns in ballots.items():
                for acceptor, time_ns in times_ns.items():
                    last_ns = self._last_new_step_ns[acceptor, self._scope(instance)]
                    last_ns[ballot] = max(time_ns, last_ns.get(ballot, time_ns))

    def _first_times(self, steps: list[Step]) -> dict[str, _FirstTimes]:
        times: dict[str, _FirstTimes] = defaultdict(dict)
        for step in steps:
            times[step.instance].setdefault(self._reading[step.ballot], {}).setdefault(step.agent, step.time_ns)
        return times

    def _scope(self, instance: str) -> str:
        """The instances that a promise covers: only this one, or all of them."""
        return ALL_INSTANCES if self._is_promise_for_all else instance

    def may_have_promised(self, acceptor: str, vote: Step) -> bool:
        """Whether the acceptor may have promised the ballot of this vote before it, without printing that."""
        ballot = self._reading[vote.ballot]
        scope = self._scope(vote.instance)
        promised_ns = self._promised[scope].get(ballot, {})
        if acceptor in promised_ns or not self._doubts.may_have_crashed(acceptor, vote.time_ns):
            return False
        steps_ns = self._last_new_step_ns[acceptor, scope]
        possible_ns = max((time_ns for lower, time_ns in steps_ns.items() if lower < ballot), default=-math.inf)
        requested_ns = min([vote.time_ns, *promised_ns.values()])
        return self._doubts.may_have_hidden(acceptor, vote.time_ns, possible_ns, requested_ns)

    def may_have_voted(self, acceptor: str, vote: Step | None, decision: Step) -> bool:
        """Whether it may have joined this vote before the decision, without printing that. None: nobody printed one."""
        if not self._doubts.may_have_crashed(acceptor, decision.time_ns):
            return False
        possible_ns = -math.inf
        requested_ns = decision.time_ns
        if vote is not None:
            possible_ns = self._phase_2_possible_ns(vote)
            requested_ns = min(vote.time_ns, decision.time_ns)
        if (submitted_ns := self._doubts.submitted_ns.get(decision.value)) is not None:
            requested_ns = min(requested_ns, submitted_ns)
            possible_ns = max(possible_ns, requested_ns)
        return self._doubts.may_have_hidden(acceptor, decision.time_ns, possible_ns, requested_ns)

    def _phase_2_possible_ns(self, vote: Step) -> float:
        """Phase 1 needs a promise from each quorum. The lowest ballot may skip that phase."""
        ballot = self._reading[vote.ballot]
        ballots = self._promised[self._scope(vote.instance)]
        promised_ns = ballots.get(ballot, {})
        if len(promised_ns) < self._quorum or ballot == min(ballots):
            return -math.inf
        return min(vote.time_ns, *promised_ns.values())
