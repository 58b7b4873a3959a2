"""The checks of ``paxos_package``, on hand-written logs."""

import pytest

from harness.record.results import Verdict
from tests.harness.programs.checks.recordings import Run


@pytest.fixture
def run(tmp_path):
    above = "from harness.systems.bundled.paxos_package import lagging_learners, lost_requests"
    run = Run(tmp_path, "checkers = (lost_requests, lagging_learners)", above)
    for agent in ("0-Proposer", "6-Learner", "7-Learner"):
        run.log(0, "n1", f"{agent} started")
    return run


def receives(run, at):
    run.log(at, "n1", "Process 0-Proposer received message from None: Client Request: v1")


def learns(run, at, learner):
    run.log(at, "n1", f"*** {learner} logging result for instance 1: v1")


def test_request_that_is_never_decided_is_lost(run):
    receives(run, 1)
    assert run.rules("lost-requests") == ["lost-requests/never-decided"]


def test_request_may_be_decided_late(run):
    receives(run, 1)
    learns(run, 20, learner=6)
    assert run.check("lost-requests").verdict is Verdict.PASS


def test_request_may_die_with_its_proposer(run):
    receives(run, 1)
    run.log(2, "n1", "0-Proposer started")
    assert run.check("lost-requests").verdict is Verdict.PASS


@pytest.mark.parametrize(("learned_at", "rules"), [(1, ["lagging-learners/never-caught-up"]), (21, [])])
def test_learner_gets_time_to_catch_up(run, learned_at, rules):
    learns(run, learned_at, learner=6)
    assert run.rules("lagging-learners") == rules


def test_restarted_learner_must_learn_again(run):
    learns(run, 1, learner=6)
    learns(run, 1, learner=7)
    run.log(2, "n1", "7-Learner started")
    assert run.rules("lagging-learners") == ["lagging-learners/never-caught-up"]
    learns(run, 3, learner=7)
    assert run.check("lagging-learners").verdict is Verdict.PASS


def test_run_without_a_quiet_end_proves_nothing(run):
    receives(run, 1)
    run.fault("pause", 19, 20, "n1")
    assert run.check("lost-requests").verdict is Verdict.INCONCLUSIVE
