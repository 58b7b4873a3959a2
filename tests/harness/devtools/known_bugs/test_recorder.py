"""A run that cannot end within the budget is stopped."""

import itertools

import pytest

from harness.devtools.known_bugs.releases import recorder
from harness.record import state_file


@pytest.mark.parametrize(("jobs", "spent_s"), [(1, 120), (2, 230)])
def test_run_is_stopped_only_after_the_budget_and_the_grace(jobs, spent_s, tmp_path, monkeypatch):
    clock = itertools.count(0, 10)
    signals = []
    monkeypatch.setattr(recorder, "POLL_S", 0)
    monkeypatch.setattr(recorder, "tree_processor_s", clock.__next__)
    monkeypatch.setattr(recorder.os, "kill", lambda *given: signals.append(given))
    state_file.append(tmp_path / recorder.JOURNAL, recorder.EndedRun(1, "PASS", 40.0))

    recorder.stop_overdue_run(tmp_path, 120, jobs)

    assert len(signals) == 1
    assert recorder.read_journal(tmp_path)[-1] == recorder.EndedRun(-1, recorder.STOPPED, 40 + spent_s / jobs)
