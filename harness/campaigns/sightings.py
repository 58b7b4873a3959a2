"""Violations of safety in runs that were made for another purpose: to shrink a crash, to retest, or to check determinism.

A campaign adds such a run like any other, unless it has seen all of its symptoms.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.tasks import RunRow, Task, row_of
from harness.failures.reproducing.runner import Attempt
from harness.findings.symptoms import is_same
from harness.record.safety import is_safety_rule
from harness.workers.transfer import archived
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom


class Sightings:
    def __init__(self, seen: Iterable[Symptom]) -> None:
        self.rows: list[RunRow] = []
        """The first run with each further symptom. Its record is an archive, since the caller deletes the directory."""
        self._seen = list(seen)

    def note(self, plan: Plan, attempt: Attempt) -> None:
        unseen = unseen_unsafe_symptoms(attempt, self._seen)
        if not unseen:
            return
        self._seen += unseen
        plan = replace(attempt.plan or plan, reproducer=None)
        row = row_of(Task(plan.strategy, plan.seed), plan, replace(attempt, plan=plan))
        archive = archived(Path(attempt.directory)) if attempt.directory else b""
        self.rows.append(replace(row, directory="", archive=archive))


def unseen_unsafe_symptoms(attempt: Attempt, seen: Sequence[Symptom]) -> list[Symptom]:
    unsafe = [failure.symptom for failure in attempt.failures if is_safety_rule(failure.symptom.rule)]
    return [symptom for symptom in unsafe if not any(is_same(one, symptom) for one in seen)]


def task_of(row: RunRow) -> Task:
    """Its seed is 0, because that of a variation must not decide where the next campaign begins."""
    return Task(row.strategy, 0, plan=row.plan)
