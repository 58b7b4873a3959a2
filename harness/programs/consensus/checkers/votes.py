"""Votes: the acceptors' promises and votes leave no way for two values to be chosen.

The rules do not count the promises of a ballot, so they allow one promise for all instances, a first ballot without
promises, and flexible quorums. ``step_order/uncertainty.py`` says what the lines leave open.

Rules
-----
* vote/two-values: all votes of one ballot in one instance are for the same value.
* promise/broken: an acceptor casts no new vote below a ballot that it has promised, even after a restart.
* vote/contradicts-quorum: no ballot has another value than a lower one that a quorum has voted for.
* vote/unsafe-value: when a ballot gets its first vote, no lower ballot with another value can still reach a quorum.
* promise/no-quorum: when a ballot proposes a new value, the promises leave no quorum for a lower ballot that has begun.
* decision/no-quorum: a learned value has the votes of a quorum, all in one ballot.
"""

import math
from functools import cached_property
from itertools import islice
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of, nothing_checked
from harness.checkers.properties import Demand, checked_by, not_applicable
from harness.checkers.recording import Recording
from harness.programs.consensus.checkers.ballot_order import Reading, readings
from harness.programs.consensus.checkers.doubts import Doubt, Doubts
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, quoted, record_of
from harness.programs.consensus.checkers.step_order.best_evidence import uncertainty_in
from harness.programs.consensus.checkers.step_order.uncertainty import Uncertainty
from harness.programs.consensus.checkers.submission_times import Submissions
from harness.programs.consensus.checkers.unmatched_patterns import no_match
from harness.programs.consensus.checkers.vote_rules import Breach, VoteRules, first_of_each_rule
from harness.record.excuses import STEP_IN_DOUBT, Excuse
from harness.record.results import CheckResult, Verdict, Violation
from nemesis.targets import majority_size

NAME = "votes"
IN_DOUBT = "in_doubt"
"""The key in the stats: the first ``Doubt`` of each instance and rule, as objects."""
MAX_DOUBTS = 20
ABOUT = "Acceptors keep their promises, and no ballot proposes a value while a lower one can still choose another."
_UNDECLARED = "to find mistakes before the learners disagree, set `promised` and `accepted`"


def demand(case: Case) -> Demand:
    return checked_by(NAME) if record_of(case).declared.accepted else not_applicable(_UNDECLARED, NAME)


def check(case: Case, until_ns: int | None = None) -> CheckResult:
    """``until_ns``: on the record's clock, the time after which the quorums are unknown."""
    record = record_of(case)
    declared = record.declared
    if not declared.accepted:
        return nothing_checked(NAME, ABOUT, "ballots", _UNDECLARED)
    promises = record.steps("promised")
    votes = record.steps("accepted")
    acceptors = record.agents_like(promises + votes)
    if why := _why_uncheckable(record, promises, votes, acceptors):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, about=ABOUT)
    election = _Election(case, acceptors, promises, votes)
    decisions = record.decisions if record.has_numbered_instances else []
    voting, apparent = election.count(votes, decisions, is_literal=True)
    breaches: list[Breach] = []
    apparent = _before(apparent, case, until_ns)
    if apparent:
        cautious, breaches = election.count(votes, decisions)
        breaches = _before(breaches, case, until_ns)
    run = Recording(case)
    violations = [_violation(run, breach) for breach in first_of_each_rule(breaches)]
    instances = voting.instances.values()
    ballots = sum(map(len, instances))
    contested = sum(len({tally.first.value for tally in tallies.values()}) > 1 for tallies in instances)
    stats: dict[str, Any] = {"promises": len(promises), "votes": len(votes), "contested": contested}
    excused = []
    if apparent and not breaches:
        doubts = election.doubts(cautious, votes, decisions)
        stats[IN_DOUBT] = [doubt._asdict() | {"cause": doubt.cause.value} for doubt in doubts]
        excused.append(_excuse(doubts[0], count=len({breach.steps[-1] for breach in apparent})))
    summary = f"{len(promises):,} promises and {len(votes):,} votes; instances with rival values: {contested:,}"
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, all_of(ballots, "ballots"), excused)


def _before(breaches: list[Breach], case: Case, until_ns: int | None) -> list[Breach]:
    if until_ns is None:
        return breaches
    return [breach for breach in breaches if max(step.time_ns for step in breach.steps) < until_ns - case.started_ns]


class _Election:
    def __init__(self, case: Case, seen: dict[str, str], promises: list[Step], votes: list[Step]) -> None:
        self._case = case
        self._promises = promises
        self._steps = promises + votes
        self.acceptors, self.quorum = _electorate(record_of(case), seen, votes)

    @cached_property
    def _uncertainty(self) -> Uncertainty:
        return uncertainty_in(self._case, self.acceptors, self._steps)

    def count(
        self, votes: list[Step], decisions: list[Step], *, is_literal: bool = False
    ) -> tuple[VoteRules, list[Breach]]:
        """``is_literal``: take each line at its word. That is cheap, and finds all that can be a breach."""
        uncertainty = Uncertainty(record_of(self._case)) if is_literal else self._uncertainty
        submitted_ns = {} if is_literal else _submission_times(self._case, votes + decisions)
        counts = []
        for reading in readings({step.ballot for step in self._steps}):
            voting = self._rules(reading, uncertainty, submitted_ns, votes)
            breaches = voting.breaches(decisions)
            if not breaches:  # if the rules hold in any order of the ballots, that order proves the run safe
                return voting, []
            counts.append((voting, breaches))
        return min(counts, key=lambda count: (len(first_of_each_rule(count[1])), len(count[1])))

    def _rules(
        self, reading: Reading, uncertainty: Uncertainty, submitted_ns: dict[str, float], votes: list[Step]
    ) -> VoteRules:
        return VoteRules(list(self.acceptors), self.quorum, reading, uncertainty, submitted_ns, self._promises, votes)

    def doubts(self, cautious: VoteRules, votes: list[Step], decisions: list[Step]) -> list[Doubt]:
        """``cautious`` finds no breach, although the lines seem to show some."""
        literal = self._rules(cautious.reading, Uncertainty(record_of(self._case)), {}, votes)
        firsts: dict[tuple[str, str], Breach] = {}
        for breach in literal.breaches(decisions):
            firsts.setdefault((breach.steps[-1].instance, breach.rule), breach)
        doubts = Doubts(cautious, self._uncertainty, self._promises, votes)
        return [doubts.about(breach) for breach in islice(firsts.values(), MAX_DOUBTS)]


def _excuse(doubt: Doubt, count: int) -> Excuse:
    text = f"the lines of instance {doubt.instance} seem to break {doubt.rule}, but {doubt.cause.about(doubt.agent)}"
    return Excuse(STEP_IN_DOUBT, text, count=count)


def _submission_times(case: Case, steps: list[Step]) -> dict[str, float]:
    """A batch exists once its last item has been submitted."""
    record = record_of(case)
    submissions = Submissions(case)
    times_ns = {}
    for value in {step.value for step in steps}:
        items_ns = map(submissions.earliest_ns, record.items_of(value))
        if known_ns := [time_ns for time_ns in items_ns if time_ns != math.inf]:
            times_ns[value] = max(known_ns)
    return times_ns


class InstanceVotes(NamedTuple):
    acceptors: int
    quorum: int
    breaches: list[Breach]
    """The first of each rule."""


def votes_in(case: Case, instance: str, until_ns: float = math.inf) -> InstanceVotes | None:
    """The check of one instance, for its explanation. None if the votes cannot be checked.

    Votes after ``until_ns`` are left out.
    """
    record = record_of(case)
    promises = record.steps("promised")
    votes = record.steps("accepted")
    acceptors = record.agents_like(promises + votes)
    if not votes or _why_uncheckable(record, promises, votes, acceptors):
        return None
    election = _Election(case, acceptors, promises, votes)
    own_votes = [step for step in votes if step.instance == instance and step.time_ns <= until_ns]
    decisions = [step for step in record.decisions if step.instance == instance and record.has_numbered_instances]
    _, breaches = election.count(own_votes, decisions)
    return InstanceVotes(len(election.acceptors), election.quorum, first_of_each_rule(breaches))


def _electorate(record: ConsensusRecord, seen: dict[str, str], votes: list[Step]) -> tuple[dict[str, str], int]:
    """All acceptors with their nodes, also the silent ones, and the size of a quorum."""
    unseen = range(len(seen), record.declared.acceptors)
    acceptors = seen | {f"a silent acceptor ({number + 1})": votes[0].line.node for number in unseen}
    return acceptors, record.declared.vote_quorum or majority_size(len(acceptors))


def _violation(run: Recording, breach: Breach) -> Violation:
    instance = breach.steps[-1].instance
    lines = [step.line for step in breach.steps]
    text = f"in instance {instance}, {breach.text}"
    violation = run.violation(text, *lines, rule=breach.rule, anomaly=breach.anomaly)
    return replace(violation, details={"instance": instance})


def _why_uncheckable(
    record: ConsensusRecord, promises: list[Step], votes: list[Step], acceptors: dict[str, str]
) -> str:
    declared = record.declared
    if not votes:
        return no_match(record, "accepted")
    needs_promises = len({vote.ballot for vote in votes}) > 1  # the first ballot may do without
    if declared.promised and needs_promises and not promises:
        return no_match(record, "promised")
    if why := _why_acceptors_are_unknown(record, acceptors):
        return why
    voted = {(vote.instance, vote.value) for vote in votes}
    learned = record.decisions if record.has_numbered_instances else []
    if learned and voted.isdisjoint((step.instance, step.value) for step in learned):
        return (
            f"no learned value appears in a vote; `learned` and `accepted` must capture instances and values in the "
            f"same form, but they captured {quoted(learned[0].value)} in instance {learned[0].instance}, and "
            f"{quoted(votes[0].value)} in instance {votes[0].instance}"
        )
    return ""


def _why_acceptors_are_unknown(record: ConsensusRecord, acceptors: dict[str, str]) -> str:
    declared = record.declared
    patterns = ["accepted", "promised"] if declared.promised else ["accepted"]
    nodes = set(acceptors.values())
    is_one_program = len(declared.roles) == 1 and not nodes.isdisjoint(acceptors)
    lacks_names = not all(record.has_group(name, "agent") for name in patterns)
    if lacks_names and (is_one_program or declared.acceptors > len(acceptors)):
        return "the acceptors share a node, so `promised` and `accepted` need a group (?P<agent>...)"
    if not declared.acceptors and (len(nodes) < len(acceptors) or len(declared.roles) == 1):
        return f"the acceptors share a node, so say how many there are, as in acceptors = {len(acceptors)}"
    if 0 < declared.acceptors < len(acceptors):
        return f"`acceptors` is {declared.acceptors}, but the run has {len(acceptors)}: {', '.join(acceptors)}"
    if declared.vote_quorum > (declared.acceptors or len(acceptors)):
        return f"`vote_quorum` is {declared.vote_quorum}, which is more than there are acceptors"
    return ""
