"""The instance in which a ``Consensus`` system has broken a rule, as its record shows it."""

from typing import NamedTuple

from harness.checkers.case import Case
from harness.checkers.consensus.record import ConsensusRecord, Step, quoted, record_of
from harness.failures.explaining.subject import Subject
from harness.record.rows import RecordedRun


class Print(NamedTuple):
    verb: str
    """``promised``, ``accepted`` or ``learned``."""
    step: Step

    def __str__(self) -> str:
        if self.verb == "promised":
            return f"promised ballot {self.step.ballot}"
        if self.verb == "accepted":
            return f"accepted {quoted(self.step.value)} in ballot {self.step.ballot}"
        return f"learned {quoted(self.step.value)}"


class Dispute:
    """``all_prints`` are those of the whole run, ``prints`` those of the instance, and ``proof`` those of the violation."""

    def __init__(self, subject: Subject) -> None:
        self.record: ConsensusRecord = record_of(Case(RecordedRun(subject.run.directory), subject.plan))
        self.instance = subject.disputed_instance
        votes = [Print(verb, step) for verb in ("promised", "accepted") for step in self.record.steps(verb)]
        decisions = [Print("learned", step) for step in self.record.decisions]
        self.all_prints = sorted(votes + decisions, key=lambda one: one.step.time_ns)
        self.prints = [one for one in self.all_prints if self._concerns(one) and one.step.time_ns <= subject.until_ns]
        proof_times_ns = {event["time_ns"] for event in subject.proof}
        self.proof = [one for one in self.prints if one.step.time_ns in proof_times_ns] or self.prints[-1:]
        self.values = list(dict.fromkeys(one.step.value for one in self.prints if one.step.value))

    def _concerns(self, one: Print) -> bool:
        holds_for_all = one.verb == "promised" and not one.step.instance
        return holds_for_all or one.step.instance == self.instance

    @property
    def is_one_program(self) -> bool:
        return len(self.record.declared.roles) == 1
