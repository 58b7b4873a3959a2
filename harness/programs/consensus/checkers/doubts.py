"""Names the cause of each doubt: why lines that seem to break a rule of ``votes.py`` do not prove it."""

from collections.abc import Iterator
from typing import NamedTuple

from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES
from harness.programs.consensus.checkers.step_order.uncertainty import Cause, Uncertainty
from harness.programs.consensus.checkers.vote_rules import Breach, VoteRules

_Blame = tuple[str, Cause]
"""An acceptor, and what makes its lines uncertain."""


class Doubt(NamedTuple):
    instance: str
    rule: str
    agent: str
    cause: Cause
    time_ns: int
    """When the line that seems to break the rule was printed, counted from the start of the load."""


class Doubts:
    def __init__(self, rules: VoteRules, uncertainty: Uncertainty, promises: list[Step], votes: list[Step]) -> None:
        """``rules`` allow for this uncertainty, and find no breach."""
        self._rules = rules
        self._uncertainty = uncertainty
        self._promises = promises
        self._votes = votes

    def about(self, breach: Breach) -> Doubt:
        last = breach.steps[-1]
        searches = {"promise/broken": self._of_broken_promise, "decision/no-quorum": self._of_decision}
        blames = searches.get(breach.rule, self._of_proposal)(breach)
        agent, cause = next(blames, (last.agent, Cause.NOT_OBSERVED))
        return Doubt(last.instance, breach.rule, agent, cause, last.time_ns)

    def _of_broken_promise(self, breach: Breach) -> Iterator[_Blame]:
        promise, vote = breach.steps
        yield from self._lost([promise])
        if not self._rules.votes_after(promise, vote):
            yield vote.agent, self._uncertainty.why_unordered()
        yield from self._gap(vote.agent, promise)

    def _of_decision(self, breach: Breach) -> Iterator[_Blame]:
        *earlier, decision = breach.steps
        votes = [vote for vote in self._votes if (vote.instance, vote.value) == (decision.instance, decision.value)]
        yield from self._late(votes, decision)
        for acceptor in self._rules.acceptors:
            own_ballots = {vote.ballot for vote in earlier if vote.agent == acceptor}
            to_join: list[Step | None] = [vote for vote in votes if vote.ballot not in own_ballots] if votes else [None]
            may_have_voted = self._rules.hidden.may_have_voted
            if any(may_have_voted(acceptor, vote, decision, prints_it_later=False) for vote in to_join):
                yield from self._gap(acceptor, decision)

    def _of_proposal(self, breach: Breach) -> Iterator[_Blame]:
        vote = breach.steps[-1]
        yield from self._lost([step for step in self._votes if step.instance == vote.instance])
        promises = [step for step in self._promises if step.instance in (vote.instance, ALL_INSTANCES)]
        rival = self._rules.reading[breach.steps[0].ballot]
        higher = [step for step in promises if self._rules.reading[step.ballot] > rival]
        for acceptor in self._rules.acceptors:
            own = [step for step in higher if step.agent == acceptor]
            if any(step.time_ns < vote.time_ns for step in own):
                continue
            yield from self._late(own, vote)
            if self._rules.hidden.may_have_promised(acceptor, vote):
                yield from self._gap(acceptor, vote)
        if any(step.agent == vote.agent and not self._uncertainty.precedes(vote, step) for step in higher):
            yield vote.agent, self._uncertainty.why_unordered()

    def _lost(self, steps: list[Step]) -> Iterator[_Blame]:
        return ((step.agent, Cause.CRASH_BEFORE_REPLY) for step in steps if self._uncertainty.may_be_lost(step))

    def _late(self, steps: list[Step], last: Step) -> Iterator[_Blame]:
        for step in steps:
            if self._uncertainty.earliest_ns(step) <= last.time_ns < step.time_ns:
                yield step.agent, self._uncertainty.why_late(step)

    def _gap(self, acceptor: str, last: Step) -> Iterator[_Blame]:
        gaps = reversed(self._uncertainty.gaps(acceptor))
        return ((acceptor, gap.cause) for gap in gaps if gap.known_ns <= last.time_ns)
