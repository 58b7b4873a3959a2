"""Compares the newer code with a second commit, usually the last release, so that small increases add up.

It reuses what the gate has measured of the newer code, and begins with the scenarios that this change has made dearer.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.record.figures import Figures
from harness.regression.change import Change, Reference
from harness.regression.decision import compare_virtual
from harness.regression.driver import confirm_costs, cost_comparisons
from harness.regression.result import Comparison, GateResult
from harness.regression.samples import FIRST_SEED, Sample, Scenario
from harness.text.lists import joined
from harness.text.plurals import count

# When each part must end, as a share of the time.
SAMPLES_UNTIL = 0.5
CONFIRMING_UNTIL = 0.7
# What is measured however short the time is.
MIN_SCENARIOS = 2
MIN_CONFIRMING_PAIRS = 8
MIN_PLANS = 12


class Meters(NamedTuple):
    """How a gate measures. A result is None if its run has failed."""

    head_costs: Callable[[str, Sequence[int]], Sequence[Sample | None]]
    """Runs a scenario with each seed, and raises if a rule is broken."""
    reference_costs: Callable[[Sequence[tuple[str, int]]], Sequence[Sample | None]]
    """Runs each scenario with its seed."""
    reference_figures: Callable[[Sequence[int]], Sequence[Figures | None]]
    """Runs the plans with these numbers."""
    jobs: int
    spent: Callable[[], float] = lambda: 0.0
    """The share of the time that is used up."""


def without_release(change: Change) -> tuple[str, ...]:
    """A note, if no release is known."""
    return (f"small increases are not added up, because {change.why_no_release}",) if change.why_no_release else ()


def not_compared(reference: Reference, why: object) -> str:
    return f"nothing was compared with {reference.commit.short}, {reference.why}: {why}"


class Drift:
    """``result`` is the comparison with the base, and must have a reference."""

    def __init__(self, result: GateResult, meters: Meters) -> None:
        assert result.change is not None and result.change.reference is not None
        self._reference = result.change.reference
        from_options = result.accepted[: len(result.accepted) - len(result.change.accepted)]
        self._accepted = (*from_options, *self._reference.accepted)
        self._seed = result.seed or 0
        self._meters = meters
        self._confirming_pairs = 0
        self._left_out: list[str] = []

    @property
    def skipped(self) -> list[str]:
        """What ``compare`` has left out, for ``GateResult.skipped``."""
        if not self._left_out:
            return []
        return [f"part of the comparison with {self._reference.commit.short} ({joined(self._left_out)})"]

    def _note_left_out(self, compared: int, total: int, noun: str) -> None:
        if compared < total:
            self._left_out.append(f"{total - compared} of {count(total, noun)}")

    def compare(
        self, scenarios: Sequence[Scenario], plans: Mapping[int, tuple[Figures, Figures]]
    ) -> tuple[Comparison, ...]:
        """The arguments hold the measurements of base and head. Empty if the reference could not be measured."""
        comparisons = self._compare_costs([scenario for scenario in scenarios if scenario.base])
        if not any(comparison.unaccepted("worse", self._accepted) for comparison in comparisons):
            comparisons += self._compare_plans(plans)
        return tuple(map(self._labelled, comparisons))

    def _compare_costs(self, measured: Sequence[Scenario]) -> list[Comparison]:
        meters = self._meters
        ordered = sorted(measured, key=_priority, reverse=True)
        compared = []
        for start in range(0, len(ordered), meters.jobs):
            if start >= MIN_SCENARIOS and meters.spent() >= SAMPLES_UNTIL:
                break
            batch = ordered[start : start + meters.jobs]
            samples = meters.reference_costs([(scenario.name, FIRST_SEED) for scenario in batch])
            for one, sample in zip(batch, samples, strict=True):
                if sample is not None:
                    compared.append(Scenario(one.name, one.costs, steady=one.steady, base=[sample], head=one.head[:1]))
        self._note_left_out(len(compared), len(measured), "scenario")
        confirm_costs(compared, self._add_pairs, self._seed, self._accepted)
        note = f"{len(compared)} of {count(len(measured), 'scenario')} compared"
        return [replace(comparison, notes=(note,)) for comparison in cost_comparisons(compared)]

    def _add_pairs(self, scenario: Scenario, seeds: Sequence[int]) -> bool:
        meters = self._meters
        if self._confirming_pairs >= MIN_CONFIRMING_PAIRS and meters.spent() >= CONFIRMING_UNTIL:
            return False
        self._confirming_pairs += len(seeds)
        runs = [(scenario.name, seed) for seed in seeds]
        for before, after in zip(meters.reference_costs(runs), meters.head_costs(scenario.name, seeds), strict=True):
            if before is None or after is None:
                return False
            scenario.base.append(before)
            scenario.head.append(after)
        return True

    def _compare_plans(self, plans: Mapping[int, tuple[Figures, Figures]]) -> list[Comparison]:
        meters = self._meters
        numbers = list(plans)
        before = []
        after = []
        for start in range(0, len(numbers), meters.jobs):
            if start >= MIN_PLANS and meters.spent() >= 1:
                break
            batch = numbers[start : start + meters.jobs]
            for number, figures in zip(batch, meters.reference_figures(batch), strict=True):
                if figures is not None:
                    _, of_head = plans[number]
                    before.append(figures)
                    after.append(of_head)
        self._note_left_out(len(before), len(plans), "plan")
        if not before:
            return []
        note = f"{len(before)} of {count(len(plans), 'plan')} compared"
        return [replace(compare_virtual(before, after), notes=(note,))]

    def _labelled(self, comparison: Comparison) -> Comparison:
        """An undecided metric is only reported: it passed against the base, and the next gate has other seeds."""
        findings = [replace(one, headline=False, within_noise=one.decision == "unknown") for one in comparison.findings]
        against = self._reference.commit.short
        return replace(comparison, findings=tuple(findings), against=against, accepted=self._accepted)


def _priority(scenario: Scenario) -> tuple[bool, bool, float]:
    """With faults, growth is often noise."""
    growth = scenario.largest_growth()
    return growth > 0, scenario.steady, growth
