"""Runs a planted bug until the verdict of a recorded run reports it. Old revisions cannot import this module."""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.meters.requests import FindBug
from harness.paxos.mutation.trial import common_deployments, first_violation, plan_for
from harness.paxos.planning import plant_of
from harness.runs.execute import execute
from nemesis.plan import MILLISECOND, Plan, Workload
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame
from paxos_impl.mutants.registry import find, plant
from paxos_impl.parts import Parts

MAX_RECORDED = 3
"""If the simulator has seen the rule broken so often, and the verdict never, more runs will not help."""
_SHORT = Frame(
    duration_ns=600 * MILLISECOND, settle_ns=1300 * MILLISECOND, workload=Workload(clients=4, rate=150.0, keys=2)
)


def missing(request: FindBug) -> tuple[str, ...]:
    """The expected checks or rule that failed no run."""
    expected = {request.rule} if request.rule else set(request.checks)
    for plan in _breaking_the_rule(request) if request.rule else _short_plans(request):
        planted = replace(plan, name="gate", mutant=plant_of(request.bug))
        results = execute(planted, Path(request.store), backend="simulator", report=False).results
        if results.verdict == "FAIL" and results.exit_code == 1:
            failed = [check for check in results.checks if check.verdict == "FAIL"]
            expected -= {check.name for check in failed}
            expected -= {violation.rule for check in failed for violation in check.violations}
        if not expected:
            break
    return tuple(sorted(expected))


def _short_plans(request: FindBug) -> Iterator[Plan]:
    frame = replace(_SHORT, deployment=common_deployments(find(request.bug))[0])
    for seed in range(request.tries):
        yield generate("portfolio", seed, frame)


def _breaking_the_rule(request: FindBug) -> Iterator[Plan]:
    """Recording a run takes several times as long as finding its first violation."""
    bugs = find(request.bug)
    parts = plant(bugs)
    found = 0
    for seed in range(request.tries):
        plan = plan_for("portfolio", seed, bugs)
        if _breaks(request.rule, plan, parts):
            yield plan
            found += 1
        if found == MAX_RECORDED:
            return


def _breaks(rule: str, plan: Plan, parts: Parts) -> bool:
    first, _ = first_violation(plan, parts)
    if first is None or first.rule.startswith("harness/"):
        return False
    return first.rule == rule or any(one.rule == rule for one in Simulation(plan, parts=parts).run().violations)
