"""Runs a fixed plan in virtual time.

Arguments: the system, a store, and optionally "plain" to turn line coverage off.
For each seed on standard input it prints one line of JSON.
"""

import json
import sys
import time
from pathlib import Path

from msgspec.structs import replace

from harness.programs.lines.coverage import Coverage, read_coverage
from harness.programs.virtual.code_sites import known_coverage
from harness.runs.execute import Execution, execute
from harness.runs.system_plan import PlanOptions, base_plan
from nemesis.faults import Fault
from nemesis.plan import SECOND, Plan

FAULTS = (
    Fault("partition", "agent:n3", at_ns=1 * SECOND, duration_ns=3 * SECOND // 2, params={"shape": "isolate"}),
    Fault("kill", "agent:n2", at_ns=4 * SECOND, duration_ns=SECOND),
    Fault("power", "agent:n1", at_ns=7 * SECOND, duration_ns=SECOND),
)


class _Campaign:
    """Measures line coverage as a campaign does: a run looks only for lines that the earlier ones have not reached."""

    def __init__(self, coverage: bool) -> None:
        self._known = Coverage()
        self._coverage = coverage

    def run(self, plan: Plan, store: Path) -> Execution:
        with known_coverage(self._known if self._coverage else None):
            done = execute(plan, store, backend="virtual", report=False)
        self._known = self._known.merge(read_coverage(done.directory))
        return done


def serve(system: str, store: Path, coverage: bool) -> None:
    plan = base_plan(PlanOptions(system, rate=50.0))
    plan = replace(plan, duration_ns=10 * SECOND, faults=FAULTS, workload=replace(plan.workload, pinned=True))
    run = _Campaign(coverage).run
    for seed in map(int, sys.stdin):
        began_s = time.process_time()
        results = run(replace(plan, seed=seed), store).results
        facts = {"verdict": results.verdict, "sentence": results.sentence, "harness_s": time.process_time() - began_s}
        print(json.dumps(facts | dict(results.environment) | {"counts": results.counts["by_type"]}), flush=True)


if __name__ == "__main__":
    serve(sys.argv[1], Path(sys.argv[2]), coverage="plain" not in sys.argv[3:])
