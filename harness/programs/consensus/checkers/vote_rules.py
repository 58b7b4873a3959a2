"""Applies the rules of ``votes.py`` to printed promises and votes, for one order of the ballots."""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cached_property, partial
from itertools import accumulate, chain, filterfalse
from operator import itemgetter
from typing import NamedTuple

import msgspec

from harness.checkers import vote_rules
from harness.programs.consensus.checkers.ballot_order import Ballot, Reading
from harness.programs.consensus.checkers.ballot_series import ballots_only_rise, quorums
from harness.programs.consensus.checkers.printed_record import Step, quoted
from harness.programs.consensus.checkers.step_order.activity_timelines import ROUNDING_NS
from harness.programs.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES, HiddenSteps
from harness.programs.consensus.checkers.step_order.uncertainty import Uncertainty
from harness.text.lists import joined

_BALLOT = itemgetter(0)


class Breach(NamedTuple):
    rule: str
    anomaly: str
    text: str
    """What happened, and how a disagreement would follow."""
    steps: tuple[Step, ...]
    """The evidence. The last step breaks the rule."""


class Tally(msgspec.Struct):
    """The votes of one ballot in one instance."""

    first: Step
    voters: dict[str, Step] = {}

    def is_for(self, value: object) -> bool:
        return self.first.value == value


class _Promises:
    def __init__(self, reading: Reading, promises: list[Step]) -> None:
        self._reading = reading
        self.steps = promises

    @cached_property
    def _by_instance(self) -> dict[str, list[tuple[Ballot, Step]]]:
        """In the order of their ballots."""
        by_instance = defaultdict(list)
        for ballot, promise in sorted([(self._reading[step.ballot], step) for step in self.steps], key=_BALLOT):
            by_instance[promise.instance].append((ballot, promise))
        return by_instance

    @cached_property
    def _rising(self) -> dict[tuple[str, str], list[tuple[Ballot, Step]]]:
        """Those that have raised an acceptor's ballot. They are therefore in the order of both time and ballot."""
        by_acceptor: dict[tuple[str, str], list[tuple[Ballot, Step]]] = defaultdict(list)
        for promise in self.steps:
            ballot = self._reading[promise.ballot]
            rising = by_acceptor[promise.agent, promise.instance]
            if not rising or ballot > rising[-1][0]:
                rising.append((ballot, promise))
        return by_acceptor

    def just_below(self, vote: Step) -> Step | None:
        """A promise of the next lower ballot that has been started in the vote's instance."""
        promises = self._by_instance.get(vote.instance) or self._by_instance[ALL_INSTANCES]
        position = bisect_left(promises, self._reading[vote.ballot], key=_BALLOT)
        return promises[position - 1][1] if position else None

    def of_ballot(self, vote: Step) -> Iterator[Step]:
        """The promises of the vote's ballot: for its instance, and for all instances."""
        ballot = self._reading[vote.ballot]
        for instance in (vote.instance, ALL_INSTANCES):
            promises = self._by_instance.get(instance, [])
            begin = bisect_left(promises, ballot, key=_BALLOT)
            yield from (promise for _, promise in promises[begin : bisect_right(promises, ballot, key=_BALLOT)])

    def against(self, acceptor: str, vote: Step) -> list[Step]:
        """The acceptor's earliest promises that forbid such a vote: for its instance, and for all instances."""
        ballot = self._reading[vote.ballot]
        promises = []
        for instance in (vote.instance, ALL_INSTANCES):
            rising = self._rising.get((acceptor, instance))
            if rising and rising[-1][0] > ballot:
                promises.append(rising[bisect_right(rising, ballot, key=_BALLOT)][1])
        return promises


def first_of_each_rule(breaches: list[Breach]) -> list[Breach]:
    firsts: dict[str, Breach] = {}
    for breach in breaches:
        firsts.setdefault(breach.rule, breach)
    return list(firsts.values())


class VoteRules:
    """A step that a crash may have lost counts only in the program's favour. The steps are in the order of time."""

    def __init__(
        self,
        acceptors: list[str],
        quorum: int,
        reading: Reading,
        uncertainty: Uncertainty,
        submitted_ns: Mapping[str, float],
        promises: list[Step],
        votes: list[Step],
    ) -> None:
        self.acceptors = acceptors
        self._quorum = quorum
        self.reading = reading
        self._uncertainty = uncertainty
        self._submitted_ns = submitted_ns
        self.hidden = HiddenSteps(quorum, reading, uncertainty, submitted_ns, promises, votes)
        self._has_promises = bool(promises)
        self._printed_promises = _Promises(reading, promises)
        kept_promises = list(filterfalse(uncertainty.may_be_lost, promises))
        keeps_all = len(kept_promises) == len(promises)
        self._kept_promises = self._printed_promises if keeps_all else _Promises(reading, kept_promises)
        self._votes = votes
        self._kept_votes = list(filterfalse(uncertainty.may_be_lost, votes))
        printed = self._tallies(votes)
        self._kept_tallies = printed if len(self._kept_votes) == len(votes) else self._tallies(self._kept_votes)
        self.instances: dict[str, dict[Ballot, Tally]] = {}
        """If a ballot has several values, only the first counts here."""
        for (instance, ballot, _), tally in self._kept_tallies.items():
            self.instances.setdefault(instance, {}).setdefault(ballot, tally)
        self._printed_votes: dict[tuple[str, str], dict[Ballot, Tally]] = {}
        """By instance and value."""
        for (instance, ballot, value), tally in printed.items():
            self._printed_votes.setdefault((instance, value), {})[ballot] = tally

    def _tallies(self, votes: list[Step]) -> dict[tuple[str, Ballot, str], Tally]:
        """By instance, ballot and value."""
        tallies: dict[tuple[str, Ballot, str], Tally] = {}
        for vote in votes:
            key = (vote.instance, self.reading[vote.ballot], vote.value)
            if tally := tallies.get(key):
                tally.voters.setdefault(vote.agent, vote)
            else:
                tallies[key] = Tally(vote, {vote.agent: vote})
        return tallies

    def breaches(self, decisions: list[Step]) -> list[Breach]:
        """The earliest first."""
        breaches = chain(self._reused_ballots(), self._broken_promises(), self._unsafe(), self._unchosen(decisions))
        return sorted(breaches, key=lambda breach: max(step.time_ns for step in breach.steps))

    def _reused_ballots(self) -> Iterator[Breach]:
        if len(self._kept_tallies) == sum(map(len, self.instances.values())):
            return
        for vote in self._kept_votes:
            first = self.instances[vote.instance][self.reading[vote.ballot]].first
            if first.value != vote.value:
                text = (
                    f"{first.agent} voted for {quoted(first.value)} and {vote.agent} for {quoted(vote.value)}, both in "
                    f"ballot {vote.ballot}. A later proposer cannot tell which was chosen, and may pick the other"
                )
                yield Breach("vote/two-values", "Reused ballot", text, (first, vote))

    def _broken_promises(self) -> Iterator[Breach]:
        """Only an acceptor's first vote in a ballot counts, because it may answer a repeated request again."""
        if ballots_only_rise(self._kept_promises.steps, self._votes, self.reading):
            return
        tallies = [tally for ballots in self._printed_votes.values() for tally in ballots.values()]
        for vote in [vote for tally in tallies for vote in tally.voters.values()]:
            for promise in self._kept_promises.against(vote.agent, vote):
                if self.votes_after(promise, vote) and not self.hidden.may_be_repeat(vote, promise):
                    restarted = ", restarted" if promise.line.incarnation != vote.line.incarnation else ""
                    text = (
                        f"{vote.agent} promised ballot {promise.ballot}{restarted}, and then voted for "
                        f"{quoted(vote.value)} in ballot {vote.ballot}. A promise cannot report a later vote, "
                        "so this mistake could let two ballots choose different values"
                    )
                    yield Breach("promise/broken", "Broken promise", text, (promise, vote))

    def votes_after(self, promise: Step, vote: Step) -> bool:
        """No request for a vote can have been under way before its value existed."""
        is_newer = self._submitted_ns.get(vote.value, -math.inf) > promise.time_ns + ROUNDING_NS
        return (is_newer and promise.time_ns < vote.time_ns) or self._uncertainty.precedes(promise, vote)

    def _unsafe(self) -> Iterator[Breach]:
        for tallies in self.instances.values():
            has_one_value = len(tallies) == 1 or len({tally.first.value for tally in tallies.values()}) == 1
            rivals = {} if has_one_value else dict(self._rivals(tallies))
            for ballot, tally in tallies.items():
                vote = tally.first
                if (rival := rivals.get(ballot)) is not None:
                    yield self._describe_unsafe(tallies[rival], vote)
                elif not self._is_prepared(vote) and ballot == self._lowest_ballots[vote.instance, vote.value]:
                    yield from self._unprepared(vote)

    @cached_property
    def _lowest_ballots(self) -> dict[tuple[str, str], Ballot]:
        return {instance_and_value: min(ballots) for instance_and_value, ballots in self._printed_votes.items()}

    def _is_prepared(self, vote: Step) -> bool:
        """Whether so many acceptors had printed a promise of its ballot that the others are no quorum."""
        last = self._phases_1.get((vote.instance, vote.ballot)) or self._phases_1.get((ALL_INSTANCES, vote.ballot))
        return last is not None and last.time_ns < vote.time_ns

    @cached_property
    def _phases_1(self) -> dict[tuple[str, str], Step]:
        """(instance, ballot) -> the promise that has completed its quorum."""
        size = len(self.acceptors) - self._quorum + 1
        return {(last.instance, last.ballot): last for _, last in quorums(self._printed_promises.steps, size)}

    def _rivals(self, tallies: dict[Ballot, Tally]) -> Iterator[tuple[Ballot, Ballot | None]]:
        """Each ballot with the first lower one that can choose another value, if there is any.

        A duel has thousands of ballots, so they are not compared in pairs. Going up, a ballot is forgotten once promises
        have shut it out before all remaining votes.
        """
        position = {ballot: number for number, ballot in enumerate(tallies)}
        descending = sorted(tallies, reverse=True)
        earliest_ns = accumulate((tallies[ballot].first.time_ns for ballot in descending), min)
        open_by_value: dict[str, list[Ballot]] = {}
        for ballot, remaining_from_ns in reversed(list(zip(descending, earliest_ns, strict=True))):
            vote = tallies[ballot].first
            others = []
            for value in open_by_value.keys() - {vote.value}:
                lower = open_by_value.pop(value)
                if still_open := [one for one in lower if not self._is_shut_out(tallies[one], remaining_from_ns)]:
                    open_by_value[value] = still_open
                    others += still_open
            candidates = {other: tallies[other] for other in sorted(others, key=position.__getitem__)}
            yield ballot, vote_rules.rival_ballot(candidates, ballot, vote.value, partial(self._can_choose, vote))
            open_by_value.setdefault(vote.value, []).append(ballot)

    def _is_shut_out(self, tally: Tally, time_ns: int) -> bool:
        """If so, ``_can_choose`` is false for every vote from that time on."""
        possible = set(tally.voters)
        for acceptor in self.acceptors if self._has_promises else ():
            if all(promise.time_ns >= time_ns for promise in self._printed_promises.against(acceptor, tally.first)):
                possible.add(acceptor)
        return len(possible) < self._quorum

    def _unprepared(self, vote: Step) -> Iterator[Breach]:
        """A lower ballot without votes may yet propose any value. A new value is safe only once that is shut out."""
        lower = self._printed_promises.just_below(vote)
        if lower is None:
            return
        free = self._free_to_vote(vote, Tally(lower))
        if len(free) >= self._quorum:
            text = (
                f"ballot {vote.ballot} proposed {quoted(vote.value)} without enough promises: {joined(free)} had "
                f"promised nothing above ballot {lower.ballot}, so a lower ballot could still choose another value"
                f"{self._too_few_promises(vote)}"
            )
            yield Breach("promise/no-quorum", "Unsafe proposal", text, (lower, vote))

    def _can_choose(self, vote: Step, tally: Tally) -> bool:
        return len(tally.voters) + len(self._free_to_vote(vote, tally)) >= self._quorum

    def _free_to_vote(self, vote: Step, tally: Tally) -> list[str]:
        """The other acceptors that had certainly promised nothing above the tally's ballot at the time of the vote."""
        free = []
        for acceptor in self.acceptors if self._has_promises else ():
            if acceptor in tally.voters:
                continue
            for promise in self._printed_promises.against(acceptor, tally.first):
                if self._may_precede(promise, vote):
                    break
            else:
                if not self.hidden.may_have_promised(acceptor, vote):
                    free.append(acceptor)
        return free

    def _may_precede(self, promise: Step, vote: Step) -> bool:
        if promise.agent == vote.agent and self._uncertainty.precedes(vote, promise):
            return False
        return self._uncertainty.earliest_ns(promise) <= vote.time_ns

    def _describe_unsafe(self, rival: Tally, vote: Step) -> Breach:
        """The text orders the rival's votes by the vote, because nobody prints the proposal."""
        earlier = sorted(agent for agent, step in rival.voters.items() if step.time_ns <= vote.time_ns)
        later = sorted(rival.voters.keys() - earlier)
        choice = f"for {quoted(rival.first.value)} in ballot {rival.first.ballot}"
        text = f"ballot {vote.ballot} proposed {quoted(vote.value)}, which got a vote"
        if not earlier:
            text += f". Afterwards, {joined(later)} voted {choice}"
        else:
            text += f" after {joined(earlier)} had voted {choice}"
            if later and len(earlier) < self._quorum:
                text += f". Afterwards, {joined(later)} voted for that too"
        if len(rival.voters) >= self._quorum:
            rule = "vote/contradicts-quorum"
            text += f", which makes a quorum{self._too_few_promises(vote)}"
            text += ". If a quorum votes for a value, no higher ballot may have another"
        else:
            rule = "vote/unsafe-value"
            free = joined(self._free_to_vote(vote, rival))
            text += (
                f"{self._too_few_promises(vote)}. {free} had promised nothing above ballot {rival.first.ballot}, "
                "so both values could still be chosen"
            )
        return Breach(rule, "Unsafe proposal", text, (*rival.voters.values(), vote))

    def _too_few_promises(self, vote: Step) -> str:
        """A further sentence, if a whole quorum had printed no promise of the vote's ballot."""
        promisers = {step.agent for step in self._printed_promises.of_ballot(vote) if step.time_ns <= vote.time_ns}
        if not self._has_promises or len(self.acceptors) - len(promisers) < self._quorum:
            return ""
        who = f"only {joined(sorted(promisers))}" if promisers else "nobody"
        return f". When ballot {vote.ballot} got a vote, {who} had printed a promise for it"

    def _unchosen(self, decisions: list[Step]) -> Iterator[Breach]:
        chosen_ns: dict[tuple[str, str], float] = {}
        for decision in decisions:
            key = (decision.instance, decision.value)
            if key not in chosen_ns:
                chosen_ns[key] = self._printed_quorum_ns(key)
            if chosen_ns[key] <= decision.time_ns:
                continue
            tallies = self._printed_votes.get(key) or {(): Tally(decision)}
            if vote_rules.is_chosen(tallies, decision.value, partial(self._may_be_quorum, decision)):
                continue
            votes = [vote for tally in tallies.values() for vote in tally.voters.values()]
            earlier = [vote for vote in votes if vote.time_ns <= decision.time_ns]
            cast = joined([f"{vote.agent} in {vote.ballot}" for vote in earlier]) or "none"
            text = (
                f"{decision.agent} learned {quoted(decision.value)} before {self._quorum} acceptors had voted for it "
                f"in one ballot (votes: {cast}). A later ballot need not keep such a value"
            )
            yield Breach("decision/no-quorum", "Premature decision", text, (*earlier, decision))

    def _printed_quorum_ns(self, instance_and_value: tuple[str, str]) -> float:
        """When a quorum had printed its votes in one ballot. No late or lost line can cast doubt on that."""
        earliest_ns = math.inf
        for tally in self._printed_votes.get(instance_and_value, {}).values():
            votes = list(tally.voters.values())
            if len(votes) >= self._quorum:
                earliest_ns = min(earliest_ns, votes[self._quorum - 1].time_ns)
        return earliest_ns

    def _may_be_quorum(self, decision: Step, tally: Tally) -> bool:
        first_vote = tally.first if tally.voters else None
        votes = 0
        for acceptor in self.acceptors:
            vote = tally.voters.get(acceptor)
            if vote is not None and self._uncertainty.earliest_ns(vote) <= decision.time_ns:
                votes += 1
            else:
                votes += self.hidden.may_have_voted(acceptor, first_vote, decision, prints_it_later=vote is not None)
            if votes >= self._quorum:
                return True
        return False
