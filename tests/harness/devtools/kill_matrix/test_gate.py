"""The gate of the kill matrix: how many schedules it allows, and what fails it."""

import pytest

from harness.devtools.kill_matrix import likely_seeds
from harness.devtools.kill_matrix.gate import GATE_BASE, gate
from harness.devtools.kill_matrix.record import Recorded
from harness.paxos.mutation import matrix
from harness.paxos.mutation.trial import SEEDS_PER_TRIAL, Task, Trial
from tests.harness.paxos.mutation.test_matrix import Schedules
from tests.harness.trials import row, trial

ONE_BUG = {"ids": ["A02"], "jobs": 1}


def test_gate_budget_is_a_multiple_of_the_expected_schedules(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: dict[str, int] = {}

    def run(task: Task) -> Trial:
        seen[task.mutant] = task.budget
        if not task.mutant:
            return Trial("", "", "portfolio", 1000, task.budget, False, task.budget, 1)
        return trial(task.mutant, task.base, killed=task.mutant not in ("AQ1", "L04"))

    monkeypatch.setattr(matrix, "run_trial", run)
    recorded = Recorded(1, (row("A02", 2.5), row("L04", 1.0), row("P12", 400.0)))
    result = gate(recorded, ids=["A02", "AQ1", "P12"], harmless_schedules=4, clean_schedules=9)
    assert seen == {"": 9, "A02": 147, "AQ1": 4}  # 13 × (2.5 + 20) / 2
    assert result.exit_code == 0 and result.deep == ("P12",)
    assert gate(recorded, ids=["L04"]).exit_code == 1
    unknown = gate(recorded, ids=["A05"])
    assert unknown.exit_code == 3 and "no recorded kill" in unknown.unknown[0]


def test_renewed_seed_kills_its_bug_in_one_schedule(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    recorded = Recorded(1, (row("A02", 2.5),))
    monkeypatch.setattr(likely_seeds, "FILE", tmp_path / "seeds.json")
    monkeypatch.setattr(likely_seeds, "read_recorded", lambda _: recorded)
    monkeypatch.setattr(likely_seeds, "gate", lambda *given, **options: gate(*given, **options | ONE_BUG))
    killing_seed = GATE_BASE * SEEDS_PER_TRIAL + 7
    schedules = Schedules(monkeypatch, broken=(killing_seed,))
    likely_seeds.main()
    schedules.ran.clear()
    assert gate(recorded, likely_seeds=likely_seeds.read_likely_seeds(), **ONE_BUG).exit_code == 0
    assert set(schedules.ran) == {killing_seed}


def test_the_gate_fails_when_the_unmodified_code_does(monkeypatch: pytest.MonkeyPatch) -> None:
    def run(task: Task) -> Trial:
        return Trial("", "", "portfolio", 1000, 9, True, 1, 1, "vote/two-values", "", 1000)

    monkeypatch.setattr(matrix, "run_trial", run)
    result = gate(Recorded(1, ()), ids=[])
    assert result.exit_code == 1 and "unmodified code: vote/two-values" in result.failures[0]
