"""A pass says which kinds of fault it did not try, and any run says what it excused."""

import pytest
from msgspec.structs import replace

from harness.campaigns.tally import CampaignState
from harness.campaigns.tasks import Task, undecided_row
from harness.checkers.not_tried import not_tried as untried_faults
from harness.commands.run_output import print_verdict, summary
from harness.record.results import Verdict
from nemesis.plan import Plan
from nemesis.triggers.single_call import aimed
from reports.render import render_run
from reports.text.caveats import caveats_of
from tests.harness.programs.checks.recordings import Run


def run_with_torn_writes(directory):
    run = Run(directory)
    run.fault("power", 2, 3, "n1")
    run.faults[-1] = replace(run.faults[-1], params={"unsynced": "torn"})
    run.op(2.5, "n2", "read")
    run.op(2.6, "n1", "read", outcome="info")
    return run


def test_only_kinds_and_variants_that_took_effect_count_as_tried(tmp_path):
    run = run_with_torn_writes(tmp_path)
    run.fault("io_error", 4, 5, "n1")
    run.rows[-1].evidence["met"] = {"n1": 0}
    not_tried = set(run.results().not_tried)
    assert {"io_error", "corrupt", "power/scattered", "power/lost", "partition/ring"} <= not_tried
    assert not_tried.isdisjoint({"power", "power/torn", "verify", "members"})


@pytest.mark.parametrize(
    ("step", "way", "fails_a_sync"),
    [
        ("file:sync log", "eio-once", True),
        ("file:sync log", "eio-onward", True),
        ("file:write log", "eio-once", False),
        ("file:sync log", "kill", False),
    ],
)
def test_io_error_that_is_aimed_at_a_sync_counts_as_a_failed_sync(step, way, fails_a_sync):
    assert ("sync_error" not in untried_faults(Plan(), [aimed(step, way)])) == fails_a_sync


def test_terminal_json_and_report_qualify_a_pass(tmp_path, capsys):
    run = run_with_torn_writes(tmp_path)
    run.note(24, "network", refused_calls=["io_uring_setup"])
    results = run.results()
    assert results.verdict is Verdict.PASS
    print_verdict(results, tmp_path, [])
    render_run(tmp_path, None, with_pictures=False)
    pages = [(tmp_path / name).read_text().replace("\\", "") for name in ("report.html", "summary.md")]
    printed = capsys.readouterr().out
    assert "may or may not have taken effect" in printed
    assert all("unknown/operation" in page for page in pages)
    for text in (printed, *pages):
        assert all(word in text for word in ("reordered", "io_uring_setup"))
        assert "disk corruption" in " ".join(text.split())
    assert all(summary(results, tmp_path)[key] for key in ("not_tried", "excused", "refused_calls"))
    assert caveats_of(replace(results, verdict=Verdict.FAIL)).not_tried == ""


def test_campaign_has_not_tried_what_none_of_its_runs_tried():
    task = Task("no-faults", 1, plan=Plan())
    without_record = undecided_row(task, Verdict.ERROR, "")
    state = CampaignState()
    for not_tried in (None, ("kill", "power", "power/torn"), ("pause", "power/torn"), None):
        state.add(task, replace(without_record, not_tried=not_tried))
    assert state.not_tried == ("power/torn",)
