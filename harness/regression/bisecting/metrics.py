"""Finds the metric that ``--metric`` names, among those of the gate."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from harness.errors import UserError
from harness.record.figures import Figures
from harness.regression.decision import VIRTUAL
from harness.regression.samples import Cost
from harness.regression.units import Unit
from harness.text.lists import joined


class Metric(NamedTuple):
    name: str
    unit: Unit
    scenario: str = ""
    """Empty for a metric under faults, which is measured on the gate's plans."""

    def __str__(self) -> str:
        return f"{self.name} ({self.scenario})" if self.scenario else self.name

    def of_figures(self, figures: Figures) -> float | None:
        value: float | None = next(one for one in VIRTUAL if one.name == self.name).value(figures)
        return value


def find_metric(
    words: str,
    costs: Sequence[Cost],
    scenarios: Sequence[str],
    under_faults: Mapping[str, Sequence[Cost]] | None = None,
) -> Metric:
    """``words`` are a part of the metric's name, and may end with a scenario in brackets. Raises UserError.

    ``under_faults`` has the scenarios with costs of their own.
    """
    under_faults = under_faults or {}
    scenarios = [*scenarios, *under_faults]
    name, _, scenario = words.lower().strip().removesuffix(")").partition("(")
    name = name.strip()
    scenario = scenario.strip() or scenarios[0]
    if scenario not in scenarios:
        raise UserError(f"--metric: there is no scenario {scenario!r}; choose {joined(list(scenarios), 'or')}")
    metrics = [Metric(cost.name, cost.unit, scenario) for cost in under_faults.get(scenario, costs)]
    if scenario not in under_faults:
        metrics += [Metric(one.name, one.unit) for one in VIRTUAL]
    matches = [one for one in metrics if name == one.name] or [one for one in metrics if name in one.name]
    if len(matches) != 1:
        problem = "is ambiguous" if matches else "is unknown"
        names = [repr(one.name) for one in matches or metrics]
        raise UserError(f"--metric {words!r} {problem}; choose {', '.join(names)}")
    return matches[0]
