"""How every gate spends its measurements: a few at first, and then only as many more as the decision needs.

The driver runs nothing itself. A gate gives it an ``AddPairs`` and a ``RunPlans``, which measure its base and head
side by side, and raise if the head breaks a rule.
"""

import math
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from harness.record.figures import Figures
from harness.regression.decision import compare_virtual, with_noise_marked
from harness.regression.result import Comparison, Finding, GateResult
from harness.regression.samples import Scenario

AddPairs = Callable[[Scenario, Sequence[int]], bool]
"""(scenario, seeds): adds the samples of base and head to the scenario. Returns whether all could be measured."""
PlanPair = tuple[Figures, Figures] | None
"""The figures of base and head in one plan. None if they cannot be compared."""
RunPlans = Callable[[Sequence[int], int], Iterable[tuple[int, PlanPair]]]
"""(plan numbers, at least): yields the pair of each number. A budget may stop it after ``at least`` plans."""
Stage = Callable[[], None]

CLEAR_SUSPICION = 3.0
"""A cost that has grown by this many tolerances is nearly always confirmed."""
MAX_STRETCH = 3
"""However busy the machine is, the budget ends after this multiple of it in real time."""


def run_stages(
    stages: Sequence[Stage],
    last_search: Stage,
    result_so_far: Callable[[], GateResult],
    before_early_end: Stage = lambda: None,
) -> GateResult:
    """Run the stages in order, and then the last search. A worse metric ends the gate after its stage, Ctrl-C at once."""
    try:
        for stage in stages:
            stage()
            if result_so_far().worse:
                before_early_end()
                result = result_so_far()
                return replace(result, notes=(*result.notes, "the gate ended early, because of the regression"))
        last_search()
    except KeyboardInterrupt:
        return replace(result_so_far(), interrupted=True)
    return result_so_far()


def confirm_costs(scenarios: Sequence[Scenario], add_pairs: AddPairs, seed: int, accepted: Sequence[str]) -> None:
    """Measure suspects further, until none is left or one is a regression, which decides the gate."""

    def priority(scenario: Scenario) -> tuple[bool, float]:
        """Scenarios with faults vary most, so those without come first. Of the clear suspects, the first one wins."""
        return scenario.steady, min(CLEAR_SUSPICION, scenario.suspicion(accepted))

    measurable = list(scenarios)
    while suspects := [scenario for scenario in measurable if scenario.suspicion(accepted)]:
        if any(scenario.has_regression(accepted) for scenario in scenarios):
            return
        suspect = max(suspects, key=priority)
        last_seed = seed + len(suspect.head)
        if not add_pairs(suspect, [last_seed + 1, last_seed + 2]):
            measurable.remove(suspect)


def cost_comparisons(scenarios: Sequence[Scenario]) -> list[Comparison]:
    """One comparison of all costs, or none if nothing was measured."""
    findings = tuple(finding for scenario in scenarios for finding in scenario.findings())
    return [Comparison("costs", True, "pair of runs", findings)] if findings else []


class RecoveryRounds:
    """Compares the metrics under faults on more and more plans. Its results stay readable if ``run`` raises."""

    def __init__(self, run_plans: RunPlans, accepted: Sequence[str] = ()) -> None:
        self._accepted = accepted
        self._run_plans = run_plans
        self._tried: set[int] = set()
        self.pairs: dict[int, tuple[Figures, Figures]] = {}
        self.comparison: Comparison | None = None
        self.first_round: Comparison | None = None
        """None unless it had all its plans, so that its values can be followed over commits."""

    def run(
        self, rounds: Sequence[Sequence[int]], *, at_least: int = 0, eager: bool = False, enough: float = math.inf
    ) -> None:
        """Each round lists its plans, including those of earlier rounds.

        The first ``at_least`` plans ignore the budget. If ``eager``, a metric that only looks worse gets the next round
        too, whatever the budget. With fewer than ``enough`` plans, a harmless but undecided metric counts as noise.
        """
        self._measure(rounds[0], at_least)
        if len(self.pairs) == len(rounds[0]):
            self.first_round = self.comparison
        for plans in rounds:  # the budget may have cut the first round short
            if self.comparison is None or self.comparison.unaccepted("worse", self._accepted):
                break
            unaccepted = [one for one in self.comparison.findings if not one.is_accepted_by(self._accepted)]
            if eager and any(map(_looks_worse, unaccepted)):
                self._measure(plans, at_least=len(plans))
            elif self.comparison.unaccepted("unknown", self._accepted):
                self._measure(plans, at_least=0)
        if self.comparison is not None and len(self.pairs) < enough:
            self.comparison = replace(self.comparison, findings=tuple(map(with_noise_marked, self.comparison.findings)))

    def _measure(self, plans: Sequence[int], at_least: int) -> None:
        untried = [number for number in plans if number not in self._tried]
        if not untried:
            return
        for number, pair in self._run_plans(untried, at_least):
            self._tried.add(number)
            if pair is not None:
                self.pairs[number] = pair
        if pairs := [self.pairs[number] for number in sorted(self.pairs)]:
            self.comparison = compare_virtual([base for base, _ in pairs], [head for _, head in pairs])


def _looks_worse(finding: Finding) -> bool:
    return finding.interval is not None and finding.interval.ratio > 1 + finding.interval.floor
