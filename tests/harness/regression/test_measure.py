"""The metrics of a simulated run."""

import pytest
from msgspec.structs import replace

from harness.record.figures import DEFINITION, NOTHING, Figures, pooled
from harness.record.rows import FaultEvent
from harness.regression.decision import OTHER_DEFINITION, OUTAGES, P99, RECOVERY, compare_virtual
from harness.regression.measure import episodes, measure
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan, Plant, Workload
from paxos_impl.mutants.registry import find, hash_of

MS = MILLISECOND
CALM = Plan(seed=1, duration_ns=1 * SECOND, settle_ns=1 * SECOND, workload=Workload(clients=4, rate=100.0))
KILL = replace(CALM, faults=(Fault("kill", "leader", at_ns=400 * MS, duration_ns=300 * MS),))


def event(edge: str, fault: int, time_ns: int, targets: tuple[str, ...] = ("r0",)) -> FaultEvent:
    return FaultEvent(time_ns, edge, fault, "kill", targets, {})  # type: ignore[arg-type]


@pytest.mark.slow
def test_figures_of_an_earlier_definition_are_not_compared() -> None:
    head = pooled([measure(KILL).figures] * 3)
    base = replace(head, recovery_ns=head.recovery_ns // 2, outage_ns=head.outage_ns // 2, p99_ns=head.p99_ns // 2)
    for definition, worse in ((DEFINITION, {RECOVERY, OUTAGES, P99}), (0, {P99})):
        comparison = compare_virtual([replace(base, definition=definition)] * 20, [head] * 20)
        assert set(comparison.having("worse")) == worse
        assert (OTHER_DEFINITION in comparison.notes) == (definition == 0)


def test_fault_episodes_end_at_the_final_heal_and_omit_permanent_faults() -> None:
    rows = [
        event("begin", 0, 0),
        event("begin", 1, 10),
        event("begin", 2, 20),
        event("begin", 3, 30, ()),
        event("end", 1, 15),
        event("begin", -1, 90),
        event("end", 2, 500),
    ]
    assert episodes(rows, 100) == [(10, 15), (20, 100)]


@pytest.mark.slow
def test_fault_free_run_loses_no_operation_and_needs_few_messages() -> None:
    one = measure(CALM)
    assert one.rule == ""
    figures = one.figures
    assert figures.wanted == pytest.approx(100, abs=15)
    assert figures.succeeded == figures.wanted
    assert figures.recovered == figures.never_recovered == 0
    assert 4 <= figures.messages / figures.decisions <= 20
    assert 2 * MS < figures.p99_ns < 400 * MS


@pytest.mark.slow
def test_measuring_a_plan_twice_gives_identical_results() -> None:
    assert measure(KILL) == measure(KILL)


@pytest.mark.slow
def test_doubled_election_timeout_slows_recovery() -> None:
    slow = replace(KILL, timing=replace(KILL.timing, election_timeout_ns=2 * KILL.timing.election_timeout_ns))
    before, after = measure(KILL).figures, measure(slow).figures
    assert before.recovered == after.recovered == 1
    assert after.recovery_ns > 1.3 * before.recovery_ns


@pytest.mark.slow
def test_a_broken_rule_is_reported() -> None:
    assert measure(replace(KILL, mutant=Plant("P01", hash_of(find("P01"))))).rule == "election/no-pre-vote"


def test_pooling_measurements_sums_each_field() -> None:
    one = Figures(1, 2, 3, 0, 5, 1, 7, 8, 9, 10)
    assert pooled([one, one]) == Figures(2, 4, 6, 0, 10, 2, 14, 16, 18, 20)
    assert pooled([]) == NOTHING
