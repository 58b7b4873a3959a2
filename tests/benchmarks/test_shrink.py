"""The shrink benchmark starts from failing plans."""

from benchmarks.shrink import first_failing
from harness.paxos.backends.simulated.simulation import Simulation
from paxos_impl.mutants.registry import find


def test_first_failing_plan_contains_the_planted_bug() -> None:
    (bug,) = find("P01")
    plan = first_failing(bug)
    assert plan is not None and plan.mutant is not None and plan.mutant.id == "P01"
    assert Simulation(plan, stop_at_first=True).run().violations
