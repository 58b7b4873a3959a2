"""The instance in which a ``Consensus`` system has broken a rule, as its printed lines show it."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property
from typing import Literal, NamedTuple

from harness.checkers.case import Case
from harness.failures.explaining.subject import Subject
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, quoted, record_of
from harness.programs.consensus.checkers.vote_rules import Breach
from harness.programs.consensus.checkers.votes import InstanceVotes, votes_in
from harness.record.rows import RecordedRun

Verb = Literal["promised", "accepted", "learned"]
MAX_COMMON_NUMBER_DIGITS = 4


@dataclass(frozen=True, eq=False)
class Print:
    """A step, and which of the three patterns has matched it."""

    verb: Verb
    step: Step

    @property
    def time_ns(self) -> int:
        return self.step.time_ns

    @property
    def identity(self) -> tuple[object, ...]:
        """Equal for the prints in which an agent repeats itself without a restart."""
        step = self.step
        return self.verb, step.agent, step.line.incarnation, step.instance, step.ballot, step.value

    def __str__(self) -> str:
        return self._text("ballot")

    def as_own(self) -> str:
        return self._text("its own ballot")

    def _text(self, ballot: str) -> str:
        if self.verb == "promised":
            return f"promised {ballot} {self.step.ballot}"
        if self.verb == "accepted":
            return f"accepted {quoted(self.step.value)} in {ballot} {self.step.ballot}"
        return f"learned {quoted(self.step.value)}"


class Offence(NamedTuple):
    """The first step of the instance that breaks a rule."""

    culprit: Print
    rule: str
    reason: str
    """Empty if it is the violation itself, which the headline states."""


@dataclass
class Dispute:
    record: ConsensusRecord
    instance: str
    all_prints: list[Print]
    """Those of all instances up to the failure, in the order of time."""
    proof: list[Print]
    """Those that show the violation and the offence."""
    offence: Offence | None = None
    votes: InstanceVotes | None = None
    headline: str = ""

    @cached_property
    def prints(self) -> list[Print]:
        """Those of the instance, and the promises for all instances."""
        return [one for one in self.all_prints if _concerns(one, self.instance)]

    @cached_property
    def values(self) -> list[str]:
        return list(dict.fromkeys(one.step.value for one in self.prints if one.step.value))

    @property
    def is_one_program(self) -> bool:
        return len(self.record.declared.roles) == 1

    def items_of(self, value: str) -> list[str]:
        """What a message must contain to carry the value."""
        return self.record.items_of(value) or [value]

    def is_recognizable(self, value: str) -> bool:
        """A short number in a message may as well be a ballot, an instance or a sender."""
        return not all(item.isdigit() and len(item) <= MAX_COMMON_NUMBER_DIGITS for item in self.items_of(value))

    def latest_vote(self, later: Print, time_ns: int, value: str | None = None) -> Print | None:
        """The last vote in the instance, or for the value, that the agent of a later step had printed by that time."""
        votes = (one for one in reversed(self.prints) if one.verb == "accepted" and one.time_ns <= time_ns)
        return next(
            (one for one in votes if one.step.agent == later.step.agent and value in (None, one.step.value)), None
        )


def dispute_of(subject: Subject) -> Dispute:
    case = Case(RecordedRun(subject.run.directory), subject.plan)
    record = record_of(case)
    instance = subject.disputed_instance
    all_prints = prints_in(record, subject.until_ns)
    places = {(event["node"], event["time_ns"]) for event in subject.proof}
    votes = votes_in(case, instance)
    if not record.has_numbered_instances:  # a learner's positions need not be the acceptors' instances
        is_about_learners = any((step.line.node, step.time_ns) in places for step in record.decisions)
        all_prints = [one for one in all_prints if (one.verb == "learned") == is_about_learners]
        votes = None if is_about_learners else votes
    prints = [one for one in all_prints if _concerns(one, instance)]
    proof = [one for one in prints if (one.step.line.node, one.time_ns) in places]
    rule = subject.violation.rule
    offence = Offence(proof[-1], rule, "") if proof else None
    breaches = [one for one in (votes.breaches if votes else ()) if len(_of(one.steps, prints)) == len(set(one.steps))]
    headline = _headline(subject, breaches, proof)
    as_first_seen = [_as_first_seen(case, instance, breach) for breach in breaches]
    if first := min(as_first_seen, key=lambda breach: breach.steps[-1].time_ns, default=None):
        reason = "" if first.text in headline else first.text
        offence = Offence(_of(first.steps[-1:], prints)[0], first.rule, reason)
        proof = _of([*first.steps, *(one.step for one in proof)], prints)
    return Dispute(record, instance, all_prints, proof or prints[-1:], offence, votes, headline)


def _headline(subject: Subject, breaches: list[Breach], proof: list[Print]) -> str:
    """A broken rule of the votes is put into words again, so that the headline agrees with the proof below it."""
    steps = {one.step for one in proof}
    for breach in breaches:
        if breach.rule == subject.violation.rule and breach.steps[-1] in steps:
            return f"{breach.anomaly}: in instance {subject.disputed_instance}, {breach.text}."
    return subject.violation.sentence.removesuffix(".") + "."


def _as_first_seen(case: Case, instance: str, breach: Breach) -> Breach:
    """If later votes prove the breach: the first of its steps that breaks a rule, judged by the votes up to then.

    A proposal may have been right, and contradict a quorum only because an acceptor breaks its promise afterwards.
    """
    culprit = breach.steps[-1]
    later = sorted((step for step in breach.steps if step.time_ns > culprit.time_ns), key=lambda step: step.time_ns)
    if not later:
        return breach
    for step in (culprit, *later):
        so_far = votes_in(case, instance, until_ns=step.time_ns)
        for one in so_far.breaches if so_far else ():
            if one.steps[-1] == step:
                return one
            if one.rule == breach.rule and step in one.steps:
                return one._replace(steps=(*one.steps, step))
    return breach


def prints_in(record: ConsensusRecord, until_ns: int) -> list[Print]:
    prints = [Print("promised", step) for step in record.steps("promised")]
    prints += [Print("accepted", step) for step in record.steps("accepted")]
    prints += [Print("learned", step) for step in record.decisions]
    return sorted((one for one in prints if one.time_ns <= until_ns), key=lambda one: one.time_ns)


def _concerns(one: Print, instance: str) -> bool:
    holds_for_all = one.verb == "promised" and not one.step.instance
    return holds_for_all or one.step.instance == instance


def _of(steps: Collection[Step], prints: list[Print]) -> list[Print]:
    return list({one.step: one for one in prints if one.step in steps}.values())
