"""The plan that a shrink would hand over if it ended now.

The search works on whichever plan fails soonest, also under slow disks and more load (*amplifiers*). Such a plan may be
worse than the original, and would blame faults that the bug does not need. So a plan is *kept* only if each of its
amplifiers was shown to be needed, and if it is smaller than the original or was shown to fail more often.
"""

import math
from collections.abc import Callable

from harness.failures.reproducing.runner import Attempt, discard_record
from harness.failures.reproducing.shrinking.amplifiers import added_amplifiers
from harness.failures.reproducing.shrinking.rate_comparison import RunPlans, Sample, fails_more_often
from harness.failures.reproducing.shrinking.rewrites import harshness
from nemesis.faults.interleave import INTERLEAVE, named_places
from nemesis.faults.verify import without_verifications
from nemesis.plan import Plan, members
from nemesis.plan.clockless_steps import Step


class KeptPlan:
    def __init__(self, original: Plan, attempt: Attempt) -> None:
        self.original = original
        self.plan = original
        self.attempt = attempt
        self._evidence: list[str] = []
        self._needed: set[str] = set()
        self._is_more_reliable = False

    @property
    def evidence(self) -> tuple[str, ...]:
        """Sentences that say why this plan is the one that is kept."""
        if self.plan is self.original:
            return (*self._evidence, "the original is kept: no better plan was confirmed")
        return tuple(self._evidence)

    def offer(self, plan: Plan, attempt: Attempt) -> bool:
        """Keep the plan if it is an improvement. Returns whether it is."""
        if self.unproven(plan) or not (self._is_more_reliable or self._is_smaller(plan)):
            return False
        self.keep(plan, attempt)
        return True

    def keep(self, plan: Plan, attempt: Attempt) -> None:
        replaced = self.attempt
        self.plan, self.attempt = plan, attempt
        if replaced.directory != attempt.directory:
            discard_record(replaced.directory)

    def unproven(self, plan: Plan) -> list[str]:
        """The plan's amplifiers that were not shown to be needed."""
        return [name for name in added_amplifiers(plan, self.original) if name not in self._needed]

    def open_questions(self, plan: Plan) -> int:
        """How many comparisons the plan needs before it can be kept."""
        if plan is self.plan:
            return 0
        return len(self.unproven(plan)) + (not self._is_smaller(plan))

    def justify(
        self, plan: Plan, attempt: Attempt, vary: Callable[[Plan, int], Plan], run: RunPlans, most_runs: int
    ) -> tuple[Plan, Attempt]:
        """Test what stands in the way of keeping the plan. Returns it without the amplifiers that it does not need."""
        evidence = []
        for name in self.unproven(plan):
            amplified, plain = Sample(plan), Sample(added_amplifiers(plan, self.original)[name])
            # Under its own seed the plan has the search's luck, so this run does not count for the rate.
            lucky = [(same, failure) for same, failure in run([plain.plan]) or () if failure]
            if fails_more_often(amplified, plain, vary, run, most_runs):
                self._needed.add(name)
                evidence.append(f"it needs {name}: {amplified} variations failed with that, and {plain} without")
            elif lucky or plain.failures:
                plan, attempt = (lucky or plain.failures)[0]
            else:
                self._evidence = [f"another plan failed under {name}, but is not kept: that was not shown to be needed"]
                return plan, attempt
        if not self._is_smaller(plan):
            tuned, original = Sample(plan), Sample(self.original)
            self._is_more_reliable = fails_more_often(tuned, original, vary, run, most_runs)
            if not self._is_more_reliable:
                return plan, attempt
            evidence.append(f"it is no smaller, but {tuned} variations failed, and only {original} of the original")
        self._evidence = evidence
        return plan, attempt

    def _is_smaller(self, plan: Plan) -> bool:
        return _size(plan) < _size(self.original)


def _size(plan: Plan) -> tuple[float, ...]:
    """What makes a plan hard to understand, the most important first."""
    faults = without_verifications(plan.faults)
    return (
        len(plan.steps),
        sum(map(_weight, plan.steps)),
        len(faults),
        len(plan.calls) or math.inf,
        sum(fault.target == "all" for fault in faults),
        sum(harshness(fault.kind) for fault in faults),
        sum(len(named_places(fault.params)) or math.inf for fault in faults if fault.kind == INTERLEAVE.name),
        sum(plan.duration_ns if fault.duration_ns < 0 else fault.duration_ns for fault in faults),
        plan.final_power_cut,
        plan.duration_ns + plan.settle_ns,
        len(members(plan.cluster)),
        plan.workload.rate,
        plan.workload.clients,
        plan.workload.keys,
        len(plan.faults),
    )


def _weight(step: Step) -> float:
    return step.rounds + step.count + step.syncs + step.stragglers + step.held + len(step.peers) + len(step.unsynced)
