"""Runs one of the gate's plans with faults on a user's system."""

from collections.abc import Collection

import msgspec

from harness.regression.measure import Measured, measure
from harness.regression.provenance import Provenance, checking
from harness.regression.system_plans import DURATION_NS, system_plan
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions, base_plan
from nemesis.plan import Plan


def numbered_plan(
    asked: PlanOptions, number: int, duration_ns: int = DURATION_NS, excluded: Collection[str] = ()
) -> Plan:
    fields = system_plan(number, base_plan(asked), duration_ns, excluded)
    return complete_plan(msgspec.json.encode(fields), f"plan {number + 1} of the gate", asked)


def measure_plan(
    provenance: Provenance | None,
    asked: PlanOptions,
    number: int,
    duration_ns: int = DURATION_NS,
    excluded: Collection[str] = (),
) -> Measured:
    plan = numbered_plan(asked, number, duration_ns, excluded)
    with checking(provenance, plan):
        return measure(plan)
