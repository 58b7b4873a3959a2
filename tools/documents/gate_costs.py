"""The rows of the manual's table of the gate's costs and tolerances."""

from collections.abc import Iterator, Sequence

from harness.paxos.gate.scenarios import LIBRARY_COSTS, REAL_COSTS, SIMULATED_COSTS
from harness.paxos.meters.requests import DEFINITIONS
from harness.regression.samples import Cost
from harness.regression.units import written

_STAGES = {"simulator": SIMULATED_COSTS, "real processes": REAL_COSTS, "library": LIBRARY_COSTS}
HEADINGS = ("cost", "definition", *_STAGES)


def rows() -> Iterator[tuple[str, ...]]:
    for name in dict.fromkeys(cost.name for costs in _STAGES.values() for cost in costs):
        yield name, DEFINITIONS[name], *(_tolerance(name, costs) for costs in _STAGES.values())


def _tolerance(name: str, costs: Sequence[Cost]) -> str:
    cost = next((cost for cost in costs if cost.name == name), None)
    if cost is None:
        return ""
    limits = [f"{100 * cost.tolerance:g} %"] if cost.tolerance else []
    if cost.slack and cost.unit == "share":
        limits.append(f"{100 * cost.slack:g} point")
    elif cost.slack:
        limits.append(written(cost.slack, cost.unit) if cost.unit else f"{cost.slack:g}")
    return " or ".join(limits)
