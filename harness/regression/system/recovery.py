"""Compares two builds of a user's system under faults, on as many of the gate's plans as the decision needs."""

from collections.abc import Callable, Sequence

import msgspec
from msgspec.structs import replace

from harness.regression.decision import compare_virtual, with_noise_marked
from harness.regression.measure import Measured, measure
from harness.regression.provenance import Provenance, checking
from harness.regression.result import Comparison
from harness.regression.system_plans import DURATION_NS, PLANS, system_plan
from harness.runs.plan_file import complete_plan
from harness.runs.record.figures import Figures
from harness.runs.system_plan import PlanOptions, base_plan
from nemesis.plan import Plan

ROUNDS = (12, PLANS)
MeasurePair = Callable[[Sequence[int]], list[tuple[Figures, Figures]]]
"""Runs the plans with these numbers, and returns the figures of base and head for those that both have passed."""


def numbered_plan(asked: PlanOptions, number: int, duration_ns: int = DURATION_NS) -> Plan:
    fields = system_plan(number, base_plan(asked).cluster.nodes, duration_ns)
    return complete_plan(msgspec.json.encode(fields), f"plan {number + 1} of the gate", asked)


def measure_plan(
    provenance: Provenance | None, asked: PlanOptions, number: int, duration_ns: int = DURATION_NS
) -> Measured:
    plan = numbered_plan(asked, number, duration_ns)
    with checking(provenance, plan):
        return measure(plan)


def compare_recovery(measure_pair: MeasurePair) -> Comparison | None:
    """None if no plan passes on both builds."""
    pairs: list[tuple[Figures, Figures]] = []
    done = 0
    for plans in ROUNDS:
        pairs += measure_pair(range(done, plans))
        done = plans
        if not pairs:
            return None
        comparison = compare_virtual([base for base, _ in pairs], [head for _, head in pairs])
        if comparison.having("worse") or not comparison.having("unknown"):
            break
    return replace(comparison, findings=tuple(map(with_noise_marked, comparison.findings)))
