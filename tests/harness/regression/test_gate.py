"""The gate on stored plans: what it stores and finds. tests/harness/commands/test_gate.py has its exit codes."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.regression.decision import compare_virtual
from harness.regression.gate import (
    BASELINE,
    FAMILIES,
    PLANS,
    SALTS,
    Measurement,
    allowing_for_other_load,
    broken_runs,
    gate,
    generate_plans,
    hash_of_plans,
    measure_all,
    read_baseline,
    read_plans,
    salted,
    write_baseline,
    write_plans,
)
from harness.regression.measure import Measured
from harness.regression.result import GateResult
from harness.stored.plans import load_plan
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, PLAN_VERSION, SECOND, Plan, PlanError, Plant, Workload
from paxos_impl.mutants.registry import find, hash_of

MS = MILLISECOND
PLAN_COUNT = 8


def kills(seed: int) -> Plan:
    """Half a second with one dead leader."""
    return Plan(
        seed=seed,
        duration_ns=900 * MS,
        settle_ns=1 * SECOND,
        final_power_cut=False,
        workload=Workload(clients=4, rate=100.0, settle_rate=0.2),
        faults=(Fault("kill", "leader", at_ns=300 * MS, duration_ns=450 * MS),),
    )


@pytest.fixture(scope="module")
def plans() -> list[Plan]:
    return [kills(seed) for seed in range(PLAN_COUNT)]


@pytest.fixture(scope="module")
def measured(plans: list[Plan]) -> Measurement:
    return measure_all(plans, range(2))


@pytest.fixture
def stored(plans: list[Plan], measured: Measurement, tmp_path: Path) -> tuple[Path, Path]:
    """A file of two plans, and their baseline."""
    write_plans(plans[:2], tmp_path / "plans.jsonl")
    write_baseline(tmp_path / "metrics.json", hash_of_plans(tmp_path / "plans.jsonl"), 2, measured.figures[:2])
    return tmp_path / "plans.jsonl", tmp_path / "metrics.json"


# What is stored.


@pytest.mark.slow
def test_stored_plans_are_valid_and_numerous_enough() -> None:
    plans = read_plans(PLANS)
    assert len(plans) == sum(count for _, count in FAMILIES) >= 200
    assert len({plan.seed for plan in plans}) >= 140
    assert sum(len(plan.faults) for plan in plans) > 2 * len(plans)
    assert PLANS.stat().st_size < 250_000


@pytest.mark.parametrize(
    ("plan_version", "factor", "exit_code"),
    [
        pytest.param(PLAN_VERSION, 3, 4, id="worse"),
        pytest.param(1, 3, 3, id="worse under another load"),
        pytest.param(1, 1, 0, id="the same under another load"),
    ],
)
def test_baseline_with_another_load_cannot_fail_a_change(plan_version: int, factor: int, exit_code: int) -> None:
    baseline = replace(read_baseline(BASELINE), plan_version=plan_version)
    before = baseline.figures
    after = [replace(figures, recovery_ns=factor * figures.recovery_ns) for figures in before]
    result = GateResult("base", "head", len(before), (), (compare_virtual(before, after),))
    assert allowing_for_other_load(result, baseline).exit_code == exit_code


def test_baseline_matches_the_stored_plans() -> None:
    baseline = read_baseline(BASELINE)
    assert baseline.plans_hash == hash_of_plans(PLANS), "renew it: --write-baseline"
    assert (len(baseline.figures), baseline.salts) == (len(read_plans(PLANS)), SALTS)
    assert BASELINE.stat().st_size < 40_000


@pytest.mark.slow
def test_stored_plans_round_trip_and_omit_default_values(tmp_path: Path) -> None:
    drawn = generate_plans()[::20]
    write_plans(drawn, tmp_path / "plans.jsonl")
    assert read_plans(tmp_path / "plans.jsonl") == drawn
    assert b"timing" not in (tmp_path / "plans.jsonl").read_bytes()


def test_salt_changes_the_seed_but_not_the_faults() -> None:
    plan = kills(3)
    other = salted(plan, 2)
    assert replace(other, seed=plan.seed) == plan
    assert other.seed != plan.seed
    assert salted(plan, 0) == plan


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "holds no plan"),
        ('{"faults": []}\n{"faults": [{"kind": "kil", "at_ns": 1}]}\n', "line 2"),
    ],
)
def test_bad_plans_file_error_gives_the_line(tmp_path: Path, text: str, words: str) -> None:
    path = tmp_path / "plans.jsonl"
    path.write_text(text)
    with pytest.raises((UserError, PlanError), match=words):
        read_plans(path)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (None, "--write-baseline"),
        ("{}", "not a baseline"),
        ('{"schema_version":9,"plans_hash":"","salts":1,"figures":[]}', "of version 9"),
    ],
)
def test_a_bad_baseline_says_how_to_write_one(tmp_path: Path, text: str | None, words: str) -> None:
    path = tmp_path / "metrics.json"
    if text is not None:
        path.write_text(text)
    with pytest.raises(UserError, match=words):
        read_baseline(path)


# What it finds.


@pytest.mark.slow
def test_parallel_measurement_equals_sequential(plans: list[Plan], measured: Measurement) -> None:
    assert measure_all(plans[:4], range(2), jobs=2).runs == measured.runs[:4]


@pytest.mark.slow
def test_same_code_with_other_seeds_is_no_regression(plans: list[Plan], measured: Measurement) -> None:
    again = measure_all(plans, range(2, 4))
    found = compare_virtual(measured.figures, again.figures)
    assert found.having("worse") == []
    assert found.notes == (f"0 of {PLAN_COUNT} plans ran exactly as in the base",)


@pytest.mark.slow
def test_violation_exits_with_1_and_its_run_is_saved(stored: tuple[Path, Path], tmp_path: Path) -> None:
    result = gate(*stored, store=tmp_path / "store", mutant=Plant("P01", hash_of(find("P01"))))
    assert (result.exit_code, result.schedules) == (1, 4)
    kept = Path(result.broken[0].run_directory)
    assert load_plan(kept / "plan.json").mutant is not None
    assert (kept / "results.json").is_file()
    kept_rules = [one.rule for one in result.broken if one.run_directory]
    assert sorted(kept_rules) == sorted({one.rule for one in result.broken}), "one run of each rule is kept"


def test_hanging_run_saves_only_its_plan(plans: list[Plan], tmp_path: Path) -> None:
    from harness.record.figures import NOTHING

    hung = Measurement(((Measured(NOTHING, "harness/hang", "it did not end"),),))
    (broken,) = broken_runs(plans, hung, tmp_path)
    assert {path.name for path in Path(broken.run_directory).iterdir()} == {"plan.json"}


def test_a_worker_that_dies_is_a_harness_error(plans: list[Plan], monkeypatch: pytest.MonkeyPatch) -> None:
    import os

    monkeypatch.setattr("harness.regression.gate.measure", lambda plan: os._exit(9))
    with pytest.raises(HarnessFault, match="a worker died"):
        measure_all(plans[:2], range(1), jobs=2)
