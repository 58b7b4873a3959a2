"""Plans made by hand that show a planted bug which drawn schedules hardly ever meet. The name of a file begins with its id."""

from pathlib import Path

import pytest

from harness.paxos.backends.simulated.simulation import Simulation, simulate
from harness.stored.plans import load_plan
from nemesis.plan import Plan
from paxos_impl.mutants.registry import find, plant

PLANS = sorted((Path(__file__).parent / "planted").glob("*.json"))


def broken(plan: Plan, mutant: str) -> set[str]:
    return {violation.rule for violation in Simulation(plan, parts=plant(find(mutant))).run().violations}


@pytest.mark.parametrize("path", PLANS, ids=[path.stem for path in PLANS])
def test_stored_plan_fails_with_its_planted_bug_and_passes_without_it(path: Path) -> None:
    plan = load_plan(path)
    assert simulate(plan).violations == []
    assert broken(plan, path.stem.partition("-")[0])
