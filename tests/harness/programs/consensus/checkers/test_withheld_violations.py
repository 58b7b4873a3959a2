"""A violation in a record that cannot be trusted fails no run, but keeps a search from passing."""

import shutil
import tempfile
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.campaigns.campaign import run_campaign
from harness.campaigns.tasks import Task
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.retest import Retest
from harness.failures.reproducing.trials import Trials
from harness.record.results import read_results
from harness.record.rows import FaultEvent
from harness.record.store import add_faults
from harness.runs.checking import check_run
from tests.guilty_twins import guilty_twin
from tests.harness.campaigns.provoked_bugs import InThisProcess
from tests.harness.failures.reproducing.bug_model import plan_of
from tests.harness.programs.consensus.checkers.printed_runs import Print, checked_run, prints_of, record_ns

PADDED_VOTE = Print(9, "n2", "accepted slot=  3 ballot=7000002 x")


def with_padded_line(directory, bug):
    return checked_run(directory, [*prints_of("learned", bug), PADDED_VOTE])


def aborted(directory, bug):
    checked_run(directory, prints_of("learned", bug))
    add_faults(directory, [FaultEvent(record_ns(19), "note", -1, "aborted", (), {"why": "the harness stalled"})])
    return check_run(directory)


class StoredRuns(RecordedRunner):
    """The plan with seed 0 gives the first record, and every other plan the second."""

    def __init__(self, *directories):
        super().__init__("boxes")
        self.directories = directories

    def attempt(self, plan, scratch, **_):
        copy = Path(tempfile.mkdtemp(dir=scratch))
        shutil.copytree(self.directories[plan.seed != 0], copy, dirs_exist_ok=True)
        return replace(self.read(read_results(copy), copy), directory=str(copy))


@pytest.mark.slow
@pytest.mark.parametrize("doubtful", [with_padded_line, aborted])
@pytest.mark.parametrize(("bug", "verdict"), [("premature", "INCONCLUSIVE"), ("", "PASS")])
def test_search_and_retest_pass_over_a_doubtful_run_only_if_it_shows_no_violation(
    tmp_path, monkeypatch, doubtful, bug, verdict
):
    monkeypatch.setattr("harness.campaigns.campaign.local_executor", InThisProcess)
    assert doubtful(tmp_path / "doubtful", bug).verdict == "INCONCLUSIVE"
    assert checked_run(tmp_path / "good", prints_of("learned")).verdict == "PASS"
    runner = StoredRuns(tmp_path / "doubtful", tmp_path / "good")
    tasks = (Task("given", seed, plan=plan_of(seed=seed)) for seed in range(4))
    search = run_campaign(tasks, store=tmp_path / "store", runner=runner, jobs=1)
    with Trials(runner, runner.tactics(), 1, tmp_path) as trials:
        retest = Retest("plan", plan_of(), (), lambda *_: "").run(trials, runner.tactics(), 40, lambda _: None)
    for result in (search, retest):
        assert result.verdict == verdict
        assert ("decision/no-quorum" in result.sentence) == bool(bug)


@guilty_twin("unconfirmed/violation")
def test_misread_vote_does_not_withhold_a_disagreement(tmp_path):
    results = with_padded_line(tmp_path, "disagreement")
    assert (results.verdict, results.violations[0].rule) == ("FAIL", "agreement/two-values")
