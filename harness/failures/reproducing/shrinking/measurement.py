"""Measures how often a shrunk plan fails under other seeds. A retest computes its odds from that rate."""

import itertools
from collections.abc import Sequence

from harness.failures.findings.symptoms import is_same
from harness.failures.reproducing.packing import PackMeasurement
from harness.failures.reproducing.reach import reach_of
from harness.failures.reproducing.runner import Attempt, discard_record
from harness.failures.reproducing.shrinking.best_plan import BestPlan
from harness.failures.reproducing.shrinking.runs import ShrinkRuns, longest
from harness.failures.reproducing.waits import Run, waits_of
from harness.record.results import Verdict
from nemesis.plan import Plan
from nemesis.plan.reproducer import Packs, Reproducer, Symptom

ENOUGH_FAILURES = 5
MAX_MEASURED_FACTOR = 5
"""A plan that rarely fails is measured until it has failed ``ENOUGH_FAILURES`` times, or for this many times as
long."""
FIRST_MEASURED = 1_000_000
"""The number of the first measured variation. The search has not seen these, so its luck does not inflate the rate."""


class Measurement:
    def __init__(self, best: BestPlan, runs: ShrinkRuns) -> None:
        self._best = best
        self._runs = runs
        self._packs = PackMeasurement(runs.tactics, runs.runner.backend)
        self._failed: list[Run] = []
        self._passed: list[Run] = []
        self._symptoms: list[Symptom] = []
        """Those of the failed variations."""
        self._pack_rate: Packs | None = None

    def run(self) -> None:
        self._measure_variations()
        self._measure_packs()

    def result(self) -> Reproducer:
        """The rate so far, also if ``run`` was interrupted or never called."""
        reproducer = self._reproducer()
        if not reproducer.variations and self._best.plan is self._best.kept.original:
            return self._earlier_measurement() or reproducer
        return reproducer

    def _reproducer(self) -> Reproducer:
        plan, last = self._best.plan, self._best.last
        symptoms = [one.symptom for one in last.failures[:1]]
        for symptom in self._symptoms:
            if not any(is_same(known, symptom) for known in symptoms):
                symptoms.append(symptom)
        waits = waits_of(plan, last, self._failed)
        reaches = (reach_of(plan, variation, Attempt("", "", begun=begun), waits) for variation, begun in self._passed)
        return Reproducer(
            tuple(symptoms),
            self._runs.runner.backend,
            variations=len(self._failed) + len(self._passed),
            reached=len(self._failed) + sum(not reach.misses for reach in reaches),
            failed=len(self._failed),
            lines=last.lines,
            packs=self._pack_rate,
            waits=waits,
        )

    def _earlier_measurement(self) -> Reproducer | None:
        """The rate that an earlier shrink has stored in the plan, if it is of this failure on this backend."""
        earlier = self._best.plan.reproducer
        if earlier is None or earlier.backend != self._runs.runner.backend:
            return None
        return earlier if any(is_same(one, self._best.target.symptom) for one in earlier.symptoms) else None

    def _measure_variations(self) -> None:
        """Run variations of the result. They are not charged to the budget."""
        least = self._runs.tactics.measured_runs
        numbers = range(FIRST_MEASURED, FIRST_MEASURED + least * MAX_MEASURED_FACTOR)
        for batch in self._runs.batches(self._runs.tactics.variation(self._best.plan, number) for number in numbers):
            so_far = self._reproducer()
            is_measured = so_far.variations >= least and so_far.failed >= ENOUGH_FAILURES
            is_enough = is_measured and not self._packs.needs_more_variations(so_far)
            if is_enough or not self._runs.clock.has_time_for(self._best.plan):
                return
            for variation, attempt in zip(batch, self._runs.run(batch), strict=True):
                discard_record(attempt.directory)
                if attempt.verdict is Verdict.ERROR:  # it says nothing about the failure rate
                    continue
                failure = self._best.target.showing(attempt)
                if failure is None:
                    self._passed.append((variation, attempt.begun))
                else:
                    self._failed.append((variation, attempt.begun))
                    self._symptoms.append(failure.failures[0].symptom)
                self._packs.note_variation(variation, failure)

    def _measure_packs(self) -> None:
        def run(plans: Sequence[Plan]) -> list[Attempt] | None:
            return self._runs.run(plans) if self._runs.clock.has_time_for(longest(plans)) else None

        numbers = self._runs.batches(itertools.count(FIRST_MEASURED))
        showing = self._best.target.showing
        self._pack_rate = self._packs.measure(self._best.plan, self._reproducer(), numbers, run, showing)
