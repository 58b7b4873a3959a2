"""The planted bugs that CI skips take turns at night."""

from harness.devtools.kill_matrix import gate
from harness.devtools.kill_matrix.record import read_recorded
from tools import kill_matrix_turns as turns
from tools.documents.pages import DOCS


def test_each_bug_that_ci_skips_has_one_turn(monkeypatch):
    run_tasks = gate.run_tasks
    monkeypatch.setattr(gate, "run_tasks", lambda tasks, **options: run_tasks([], **options))
    recorded = read_recorded(DOCS / "kill-matrix.json")
    skipped = gate.gate(recorded, deepest=gate.DEEP_ABOVE_RUNS).deep
    tried = [name for day in range(37, 37 + turns.DAYS) for name in turns.share(recorded, day)]
    assert skipped
    assert sorted(tried) == sorted(skipped)
