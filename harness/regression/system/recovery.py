"""Runs one of the gate's plans with faults on a user's system."""

from collections.abc import Collection

import msgspec
from msgspec.structs import replace

from harness.regression.gate import Measurement, broken_runs
from harness.regression.measure import Measured, measure
from harness.regression.provenance import checking
from harness.regression.system.bench import Bench
from harness.regression.system.runs import count_run
from harness.regression.system.tally import Violated
from harness.regression.system_plans import DURATION_NS, system_plan
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions, base_plan
from nemesis.plan import Plan


def numbered_plan(
    asked: PlanOptions, number: int, duration_ns: int = DURATION_NS, excluded: Collection[str] = ()
) -> Plan:
    fields = system_plan(number, base_plan(asked), duration_ns, excluded)
    return complete_plan(msgspec.json.encode(fields), f"plan {number + 1} of the gate", asked)


def measure_plan(bench: Bench, number: int, duration_ns: int = DURATION_NS) -> Measured:
    """Raises Violated."""
    plan = numbered_plan(bench.asked, number, duration_ns, bench.fit.faults.excluded)
    with checking(bench.provenance, plan):
        measured = measure(plan)
    if store := count_run(bench, plan, measured.rule):
        (broken,) = broken_runs([plan], Measurement(((measured,),)), store)
        raise Violated(replace(broken, what=f"plan {number + 1}"))
    return measured
