"""The kill matrix as a Markdown page."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.devtools.kill_matrix.document import document
from harness.devtools.kill_matrix.record import Recorded, read_recorded, write_recorded
from harness.paxos.mutation.summary import summarise
from harness.paxos.mutation.trial import Task, run_trial, short_code
from tests.harness.trials import row, trial


@pytest.fixture(autouse=True)
def _version_without_asking_git(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.record.own_commit.own_commit", lambda: "abc1234")


def test_document_shows_how_many_bugs_were_found_within_n_schedules() -> None:
    text = document(Recorded(1, (row("A02", 1.0), row("A05", 7.0), row("P28", 300.0))))
    assert "1 within 1, 1 within 5, 2 within 20, 2 within 100" in text
    assert "Never killed" not in text


def test_document_lists_bugs_that_survived_some_trials() -> None:
    some = summarise([trial("P48"), trial("P48", 1, killed=False), trial("A02")]).rows
    assert "1 of them killed in every trial" in document(Recorded(1, some))
    assert "Killed in some trials only: P48 (1 of 2)." in document(Recorded(1, some))


def test_document_lists_bugs_never_killed() -> None:
    survivor = summarise([trial("P35", killed=False)]).rows
    assert f"Never killed: P35 ({survivor[0].most_schedules:,} schedules)." in document(Recorded(1, survivor))


def test_document_has_rows_only_for_hard_bugs() -> None:
    text = document(Recorded(1, (row("A02", 1.0), row("P28", 300.0))))
    assert "| P28 |" in text
    assert "| A02 |" not in text


def test_old_rows_keep_their_version_when_others_are_measured(tmp_path: Path) -> None:
    path = tmp_path / "matrix.json"
    before = Recorded(1, (replace(row("P28", 300.0), codes=("old",)),), {"old": "0.1.0"})
    resumed = replace(trial("A05"), code="other")
    new = replace(trial("A02"), code=short_code())
    write_recorded(summarise([resumed, new]), path, before)
    after = read_recorded(path)
    versions = {one.mutant: after.versions(one) for one in after.rows}
    assert versions == {"P28": "0.1.0", "A05": "unknown (source other)", "A02": "abc1234"}
    assert "| 0.1.0 |" in document(after)


@pytest.mark.slow
def test_trials_record_their_code_hash(tmp_path: Path) -> None:
    path = tmp_path / "matrix.json"
    done = run_trial(Task("P01", "no-faults", 0, 1, with_client_view=False))
    assert done.code == short_code() and len(done.code) == 12
    write_recorded(summarise([done, replace(done, base=1)]), path)
    assert read_recorded(path).codes == (done.code,)
