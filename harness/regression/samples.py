"""Compares the costs of two versions, such as syncs for each command, and names what grew.

A *sample* holds the costs of one run of one scenario. Base and head are sampled in pairs, with the same seed. Equal
behaviour gives equal counts, so one pair usually settles a scenario. But a harmless change can also shift the random
delays. So a cost that exceeds its tolerance is only a suspect, and further pairs are run until a t-test confirms it or
its mean falls within the tolerance.

A suspect that remains is *undecided*, never "the same". If the base varies as much from seed to seed, it is only
reported. Otherwise it gets still more pairs, and then keeps the gate from passing.

A cost that depends on the machine has no such distribution: a load comes in bursts, which can hit one side several times
in a row. It is worse only if even the head's best run is, and it never keeps the gate from passing while undecided.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from statistics import fmean, stdev

import msgspec

from harness.regression.result import Decision, Finding
from harness.regression.units import Unit, change_between, written
from harness.text.plurals import count

FIRST_SEED = 1
"""The first pair has the same seed for every change, so that its costs can be followed over commits."""
MIN_PAIRS = 3
MIN_PAIRS_WITH_FAULTS = 5
"""With faults a cost often jumps between two levels, and three pairs can agree by chance."""
MIN_INEXACT_PAIRS = 7
USUAL_PAIRS = 9
"""Every suspect gets this many pairs."""
MAX_PAIRS = 27
"""A suspect gets this many while noise does not explain it."""
_CRITICAL_T = {3: 22.33, 4: 10.21, 5: 7.17, 6: 5.89, 7: 5.21, 8: 4.79, 9: 4.50, 13: 3.93, 19: 3.61, 27: 3.44}
"""Number of pairs -> Student's t for a one-sided error probability of 0.001."""
NOISE_ERRORS = 3.0
"""Noise explains a growth that exceeds the tolerance by at most this many standard errors."""
OBVIOUS_RATIO = 1.5
"""Without faults, random delays move a mean by a few percent. This much growth needs no second pair."""
HUGE_RATIO = 3.0
"""This much growth in each of ``MIN_PAIRS`` pairs is a regression, however much its size varies."""
MAX_CAUSES = 3
CAUSE_SHARE = 0.15
"""A part is named if it accounts for this share of the growth."""


class Cost(msgspec.Struct, frozen=True):
    """A quantity of which less is better."""

    name: str
    unit: Unit
    tolerance: float
    """The relative increase that is no regression."""
    slack: float = 0.0
    """The absolute increase that is no regression, for costs near zero."""
    exact: bool = True
    """False if it depends on the machine or its load. It is then shown only if it is worse."""
    steady: bool = True
    """False if it depends on the random delays even without faults."""
    is_mean: bool = False
    """Whether it is averaged over all commands of a run."""


Sample = Mapping[str, Mapping[str, float]]
"""The name of a cost -> its parts, such as functions -> their amounts. The part "" is not attributed to anything."""


class Scenario(msgspec.Struct):
    """The samples of one scenario. ``base`` stays empty if there is no base."""

    name: str
    costs: Sequence[Cost]
    headlines: Sequence[str] = ()
    """The costs that are shown even if they have not changed."""
    steady: bool = True
    """False if its costs depend much on the random delays, as they do with faults."""
    base: list[Sample] = []
    head: list[Sample] = []
    details: tuple[Sample, Sample] = ({}, {})
    """For costs whose usual samples have no parts: a pair of samples that has them."""

    def findings(self) -> list[Finding]:
        return [self._finding(cost) for cost in self._measured()]

    def suspicion(self, accepted: Sequence[str] = ()) -> float:
        """How many tolerances the worst undecided cost has grown by; 0 if no further pair is needed."""
        if not self.base:
            return 0.0
        suspects = [cost for cost in self._measured() if self._is_suspect(self._finding(cost), accepted)]
        suspects = [cost for cost in suspects if self._decision(cost) == "worse" or not self._may_be_noise(cost)]
        return max(map(self._excess, suspects), default=0.0)

    def has_regression(self, accepted: Sequence[str]) -> bool:
        """Whether a cost fails the gate, and needs no further pair."""
        worse = (one for one in self.findings() if one.decision == "worse" and not one.is_accepted_by(accepted))
        return any(not self._is_suspect(finding, accepted) for finding in worse)

    def largest_growth(self) -> float:
        """How many tolerances a cost has grown by. Costs that depend on the machine count only if all do."""
        costs = [cost for cost in self._measured() if cost.exact] or self._measured()
        return max(map(self._excess, costs), default=0.0)

    def differs_by(self) -> float:
        """The largest relative difference between a cost of the base and that of the head, in either direction."""
        pairs = [pair for cost in self._measured() for pair in self._pairs(cost)] if self.base else []
        return max(
            (abs(after - before) / max(before, after) for before, after in pairs if before != after), default=0.0
        )

    def _is_suspect(self, finding: Finding, accepted: Sequence[str]) -> bool:
        if finding.is_accepted_by(accepted) or len(self.head) >= MAX_PAIRS:
            return False
        ceiling = finding.ceiling(accepted)
        if finding.decision == "worse" and ceiling is not None and finding.head_value is not None:
            return finding.head_value - ceiling <= NOISE_ERRORS * finding.standard_error
        return finding.decision == "unknown"

    def has_grown(self, name: str) -> bool:
        """Whether the cost is worse, or looks worse but is not confirmed."""
        costs = [cost for cost in self._measured() if cost.name == name]
        return bool(self.base) and any(self._decision(cost) in ("worse", "unknown") for cost in costs)

    def _metric(self, cost: Cost) -> str:
        return f"{cost.name} ({self.name})"

    def _measured(self) -> list[Cost]:
        samples = [*self.base, *self.head]
        return [cost for cost in self.costs if samples and all(cost.name in sample for sample in samples)]

    def _excess(self, cost: Cost) -> float:
        """The mean growth, as a multiple of what is tolerated."""
        before = fmean(_totals(self.base, cost))
        after = fmean(_totals(self.head, cost))
        return (after - before) / _tolerated(cost, before)

    def _decision(self, cost: Cost) -> Decision:
        excess = self._excess(cost)
        if excess < -1 and cost.exact:
            return "better"
        if excess <= 1:
            return "same"
        if not cost.exact:
            return "worse" if self._exceeds_any_load(cost) else "unknown"
        if self._is_obvious(cost):
            return "worse"
        pairs = len(self.head)
        if pairs < MIN_PAIRS:
            return "unknown"
        if all(after >= HUGE_RATIO * (before + _tolerated(cost, before)) for before, after in self._pairs(cost)):
            return "worse"
        if not self.steady and pairs < MIN_PAIRS_WITH_FAULTS:
            return "unknown"
        critical_t = min(value for least, value in _CRITICAL_T.items() if least <= pairs)
        return "worse" if self._effect_size(cost) * math.sqrt(pairs) > critical_t else "unknown"

    def _exceeds_any_load(self, cost: Cost) -> bool:
        """Whether the best run has grown, and all pairs but one that a stall of the base may have spoilt."""
        grown = sum(after > before + _tolerated(cost, before) / 2 for before, after in self._pairs(cost))
        return grown >= max(MIN_INEXACT_PAIRS, len(self.head) - 1) and self._has_best_run_grown(cost)

    def _has_best_run_grown(self, cost: Cost) -> bool:
        best = min(_totals(self.base, cost))
        return min(_totals(self.head, cost)) > best + _tolerated(cost, best)

    def _may_be_noise(self, cost: Cost) -> bool:
        """Whether noise may explain the growth of this cost.

        Noise is estimated from the base alone, because outliers that only the head has are part of the change.
        """
        pairs = len(self.head)
        if not cost.exact:
            return pairs >= USUAL_PAIRS or (pairs >= MIN_PAIRS and not self._has_best_run_grown(cost))
        if pairs < USUAL_PAIRS:
            return False
        before = _totals(self.base, cost)
        after = _totals(self.head, cost)
        standard_error = stdev(before) * math.sqrt(2 / pairs)
        return fmean(after) - fmean(before) <= _tolerated(cost, fmean(before)) + NOISE_ERRORS * standard_error

    def _pairs(self, cost: Cost) -> Iterator[tuple[float, float]]:
        return zip(_totals(self.base, cost), _totals(self.head, cost), strict=True)

    def _is_obvious(self, cost: Cost) -> bool:
        has_grown = fmean(_totals(self.head, cost)) >= OBVIOUS_RATIO * fmean(_totals(self.base, cost))
        return self.steady and cost.is_mean and has_grown

    def _effect_size(self, cost: Cost) -> float:
        """The growth beyond half of the tolerance, in standard deviations."""
        pairs = self._pairs(cost)
        growths = [math.log((after + 1e-12) / (before + _tolerated(cost, before) / 2)) for before, after in pairs]
        return fmean(growths) / max(stdev(growths), 1e-9)

    def _finding(self, cost: Cost) -> Finding:
        after = fmean(_totals(self.head, cost))
        finding = Finding(
            metric=self._metric(cost),
            base="-",
            head=written(after, cost.unit),
            decision="same",
            sentence="not compared",
            interval=None,
            head_value=after,
            unit=cost.unit,
            scenario=self.name,
            headline=cost.name in self.headlines,
            exact=cost.exact,
            tolerance=cost.tolerance,
            slack=cost.slack,
            steady=self.steady and cost.steady,
        )
        if not self.base:
            return finding
        before = fmean(_totals(self.base, cost))
        decision = self._decision(cost)
        return msgspec.structs.replace(
            finding,
            base=written(before, cost.unit),
            base_value=before,
            decision=decision,
            sentence=f"{change_between(before, after)} ({self._reason(cost, decision)})",
            causes=tuple(self._causes(cost)) if decision in ("worse", "unknown") else (),
            within_noise=decision == "unknown" and (not cost.exact or self._may_be_noise(cost)),
            standard_error=self._standard_error(cost) if decision in ("worse", "unknown") else 0.0,
        )

    def _standard_error(self, cost: Cost) -> float:
        """Variation that both sides share is no error, because a ceiling is usually relative to the base."""
        if len(self.head) < 2:
            return 0.0
        mean_before = fmean(_totals(self.base, cost))
        ratio = fmean(_totals(self.head, cost)) / mean_before if mean_before > cost.slack else 0.0
        residuals = [after - ratio * before for before, after in self._pairs(cost)]
        return stdev(residuals) / math.sqrt(len(residuals))

    def _reason(self, cost: Cost, decision: Decision) -> str:
        pairs = f"{count(len(self.head), 'pair')} of runs"
        if decision == "unknown":
            return f"undecided after {pairs}"
        if cost.slack > cost.tolerance * fmean(_totals(self.base, cost)):
            return f"tolerance {written(cost.slack, cost.unit)}"
        return f"tolerance {100 * cost.tolerance:.0f} %"

    def _causes(self, cost: Cost) -> Iterator[str]:
        before = _mean_parts(self.base, cost)
        after = _mean_parts(self.head, cost)
        if cost.name in self.details[0]:
            before, after = (sample[cost.name] for sample in self.details)
        growth = {part: amount - before.get(part, 0) for part, amount in after.items() if part}
        total = sum(after.values()) - sum(before.values())
        for part in sorted(growth, key=growth.__getitem__, reverse=True)[:MAX_CAUSES]:
            if growth[part] >= CAUSE_SHARE * total > 0:
                yield f"{part}: +{written(growth[part], cost.unit)}"


def _tolerated(cost: Cost, before: float) -> float:
    return max(cost.tolerance * before, cost.slack, 1e-9)


def _totals(samples: Sequence[Sample], cost: Cost) -> list[float]:
    return [sum(sample[cost.name].values()) for sample in samples]


def _mean_parts(samples: Sequence[Sample], cost: Cost) -> Mapping[str, float]:
    parts: Counter[str] = Counter()
    for sample in samples:
        parts.update({part: amount / len(samples) for part, amount in sample[cost.name].items()})
    return parts
