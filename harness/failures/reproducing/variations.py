"""The variations of a stored plan for a build that may be slower or faster than the failing one.

If you raise an election timeout, the plan's partition may end before there is an election. Two things make up for that:

* A kind of system that measures a program's pace gives the plan at the new pace too. Each of its *timings* must pass.
* If the variations keep missing an event for lack of time, their waits grow, in the steps of ``PATIENCE``.
"""

from collections.abc import Collection
from math import ceil
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.reproducing.reach import Reach, reach_of
from harness.failures.reproducing.runner import Attempt, Tactics
from harness.failures.reproducing.waits import when_it_came
from harness.record.results import Verdict
from harness.system_kind import kind_for
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import Pace, Plan, scaled
from nemesis.plan.reproducer import NEVER, Reproducer

PATIENCE = (1, 4, 16)
MOST_CALLS_FACTOR = 4
TOLERATED_MISSES = 2
"""The waits grow when variations have missed an event this many times as often as on the failing build."""
TELLING_MISSES = 6
TELLING_SHARE = 0.25
HIDDEN_FAILURES = 0.75
"""They also grow if so many variations miss an event, and at least this share, that most failures could be among them."""


class Paced(NamedTuple):
    """A stored plan, fitted to a later build."""

    plans: tuple[Plan, ...]
    """The plan with each of the timings that a retest must try."""
    note: str = ""
    """A sentence that says how they were scaled."""
    objection: str = ""
    """A clause that says why no timing fits, so that a retest cannot pass."""


class Variation(NamedTuple):
    plan: Plan
    timing: int
    patience: int


class Variations:
    """``pace``: that of the build under test, if it was measured. ``optional``: the faults that need not begin.

    ``is_hasty``: the waits grow after a single miss.
    """

    def __init__(
        self,
        stored: Plan,
        pace: Pace | None,
        optional: Collection[int],
        measured: Reproducer,
        *,
        is_hasty: bool = False,
    ) -> None:
        # A site that is gone is an error in a fault that the user wrote. A ``scenario`` marks the fault as generated,
        # so that its site merely counts as not reached.
        faults = tuple(replace(fault, scenario=fault.scenario or "retest") for fault in stored.faults)
        self.stored = replace(stored, faults=faults)
        own_steps = kind_for(stored).own_steps(stored)
        self.paced = Paced((self.stored,))
        if own_steps and pace:
            self.paced = own_steps.at_pace(self.stored, pace, measured.waits)
        self.patience = 1
        self.has_given_up = False
        """Whether an event keeps missing even with the longest waits."""
        self._measured = measured
        self._optional = optional
        runs_per_visit = (self._measured.variations + 1) / (self._measured.reached + 1)
        self._tolerated = 1 if is_hasty else ceil(TOLERATED_MISSES * runs_per_visit)
        self._excuses_lost_quorum = False
        self._reached = 0
        self._too_short = 0
        """These two count the variations with the current patience."""

    @property
    def timings(self) -> int:
        return len(self.paced.plans)

    @property
    def are_as_measured(self) -> bool:
        return self.patience == 1 and self.timings == 1

    def make(self, tactics: Tactics, number: int, timing: int = 0) -> Variation:
        """Number 0 is the plan itself."""
        plan = self.paced.plans[timing]
        if number:
            plan = tactics.variation(plan, number)
        return Variation(self._with_patience(plan), timing, self.patience)

    def judge(self, variation: Variation, attempt: Attempt) -> tuple[list[str], tuple[str, ...]]:
        """Returns what a run without a new failure has missed, and the events that are excused. The waits may grow."""
        reach = self._reach(variation, attempt)
        if variation.patience == self.patience and not attempt.rule:
            self._adapt(reach)
            reach = self._reach(variation, attempt)
        missed = why_unchecked(variation.plan, attempt, reach)
        return missed, () if missed else reach.excused

    def _reach(self, variation: Variation, attempt: Attempt) -> Reach:
        waits = self._measured.waits
        excuses = self._excuses_lost_quorum
        return reach_of(
            self.stored, variation.plan, attempt, waits, optional=self._optional, excuses_lost_quorum=excuses
        )

    def _adapt(self, reach: Reach) -> None:
        self._reached += not reach.misses
        self._too_short += any(miss.needs_time for miss in reach.misses)
        if self._too_short < self._tolerated * (1 + self._reached) and not self._may_hide_failures():
            return
        self._reached = self._too_short = 0
        if self.patience < PATIENCE[-1]:
            self.patience = PATIENCE[PATIENCE.index(self.patience) + 1]
        elif any(miss.lacked_quorum for miss in reach.misses) and not self._excuses_lost_quorum:
            self._excuses_lost_quorum = True
            self.patience = 1  # long waits are costly, and have shown all that they can
        else:
            self.has_given_up = True

    def _may_hide_failures(self) -> bool:
        """An edit may stall exactly those variations that used to fail, and leave the others as they were."""
        measured = self._measured
        if self._too_short < TELLING_MISSES or not measured.variations:
            return False
        usual_share = 1 - measured.reached / measured.variations
        added_share = self._too_short / (self._too_short + self._reached) - usual_share
        return added_share >= max(TELLING_SHARE, HIDDEN_FAILURES * measured.failed / measured.variations)

    def _with_patience(self, plan: Plan) -> Plan:
        patience = self.patience
        if patience == 1:
            return plan
        virtual = replace(plan.virtual, max_calls=plan.virtual.max_calls * min(patience, MOST_CALLS_FACTOR))
        plan = replace(plan, virtual=virtual, duration_ns=plan.duration_ns * patience)
        if not any(fault.episode for fault in plan.faults):
            faults = tuple(_later(fault, patience) for fault in plan.faults)
            return replace(plan, faults=faults, calls=scaled(plan, patience).calls)
        # Episodes follow each other, and the load ends with the last. So only their limits matter.
        faults = tuple(_longer(fault, patience) if self._awaits_event(fault) else fault for fault in plan.faults)
        return replace(plan, faults=faults, virtual=replace(virtual, outlasts_episodes=False))

    def _awaits_event(self, fault: Fault) -> bool:
        return fault.until is not None and when_it_came(fault, self._measured.waits) != NEVER


def why_unchecked(plan: Plan, attempt: Attempt, reach: Reach) -> list[str]:
    """Why a run without a new failure says nothing about the bug; empty if it does."""
    if attempt.rule:
        return ["the end of the run, because of a known finding"]
    if reach.misses:
        return reach.missed()
    if plan.calls and attempt.verdict is Verdict.INCONCLUSIVE:
        return [f"a verdict: {attempt.sentence}"]
    return [f"a verdict of the check {attempt.unchecked}"] if attempt.unchecked else []


def _longer(fault: Fault, factor: int) -> Fault:
    is_fixed = fault.kind == VERIFY or fault.duration_ns <= 0
    return fault if is_fixed else replace(fault, duration_ns=fault.duration_ns * factor)


def _later(fault: Fault, factor: int) -> Fault:
    """Timed faults keep their order and overlaps. The short delays after an event stay as they are."""
    return replace(
        _longer(fault, factor),
        at_ns=fault.at_ns and fault.at_ns * factor,
        from_ns=fault.from_ns and fault.from_ns * factor,
        wait_ns=fault.wait_ns * factor,
        within_ns=fault.within_ns * factor,
    )
