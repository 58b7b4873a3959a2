"""A trusted program that breaks is no finding against the application."""

import pytest
from msgspec.structs import replace

from harness.campaigns.tally import CampaignResult
from harness.record.results import Verdict
from tests.guilty_twins import guilty_twin
from tests.harness.programs.checks.recordings import Run

WORDS = "panic: the lock file is empty"


def application(directory, process="n3"):
    run = Run(directory)
    run.note(-3, "trusted", **{process: "db"})
    run.op(1, "n1", "write", 1)
    run.op(2, "n1", "read", result=1)
    return run


def exits(run, process):
    run.note(10, "exit", process, code=1, said=WORDS)


def child_crashes(run, process):
    run.note(10, "fatal_signal", process, signal=11, said=WORDS)


def loops(run, process):
    run.note(10, "endless_loop", process, what="spun")


def shuts_down(run, process, code=-11):
    node, _, name = process.partition(".")
    run.fault("terminate", 9, 10, node)
    run.faults[-1] = replace(run.faults[-1], process=name)
    run.rows[-1] = replace(run.rows[-1], evidence={"stopped": {node: {"exit_code": code}}})


def hangs_at_restart(run, process):
    shuts_down(run, process, code=0)
    run.note(24, "not_listening", process)


@pytest.mark.parametrize("process", ["n3", "n3.db"])
@pytest.mark.parametrize("breaks", [exits, child_crashes, loops, shuts_down, hangs_at_restart])
def test_verdict_names_the_dependency_and_its_last_words(tmp_path, breaks, process):
    run = application(tmp_path, process)
    run.log(9.99, process, WORDS)
    breaks(run, process)
    run.op(21.6, "n1", "read", result=None)
    results = run.results()
    assert (results.verdict, results.violations) == (Verdict.INCONCLUSIVE, [])
    campaign = CampaignResult(1, 0, 0, 0, 0, 0.0, False, [], {}, "", excused=results.excused)
    for sentence in (results.sentence, campaign.sentence):
        assert "dependency db" in sentence and WORDS in sentence


@pytest.mark.parametrize("breaks", [exits, child_crashes, loops, shuts_down])
def test_process_beside_the_dependency_is_still_checked(tmp_path, breaks):
    run = application(tmp_path, "n3.db")
    run.log(1, "n3.db", "ready")
    run.log(1, "n3.web", "ready")
    breaks(run, "n3.web")
    assert run.rules("crashes")
    assert run.check("dependencies").verdict is Verdict.PASS


@pytest.mark.parametrize(("read_at", "verdict"), [(9.9, Verdict.FAIL), (10.1, Verdict.INCONCLUSIVE)])
@guilty_twin("outage/broken-dependency")
def test_only_earlier_violations_stay(tmp_path, read_at, verdict):
    run = application(tmp_path)
    run.op(read_at, "n1", "read", result=None)
    exits(run, "n3")
    assert run.results().verdict is verdict


@pytest.mark.parametrize(("node", "is_reported"), [("n3", False), ("n2", True)])
def test_logs_and_slow_shutdown_of_a_dependency_are_not_reported(tmp_path, node, is_reported):
    run = application(tmp_path)
    shuts_down(run, node, code=None)
    run.log(11, node, "ERROR: could not serialize access")
    run.log(12, node, WORDS)
    results = run.results()
    assert bool(results.violations) == is_reported
    assert ("serialize" in repr(results.warnings)) == is_reported
    assert ("exit/on-request" in repr(results.excused)) == is_reported
    assert "failover" not in [check.name for check in results.checks]


@pytest.mark.parametrize(("writer", "is_listed"), [("n3", False), ("n1", True)])
def test_disk_faults_are_missed_only_if_the_application_has_files(tmp_path, writer, is_listed):
    run = application(tmp_path)
    run.log(1, writer, "ready")
    run.note(24, "disks", **{writer: {"writes": 1, "writes_elsewhere": []}})
    not_tried = run.results().not_tried
    assert ("disk_full" in not_tried, "kill" in not_tried) == (is_listed, True)
