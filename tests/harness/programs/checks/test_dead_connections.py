"""The verdict and the wording for a ``withhold`` that silences connections until a verification is over."""

import pytest
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks import unfinished_verifications
from nemesis.plan import SECOND
from nemesis.wording.injected_faults import narrative
from tests.harness.programs.checks.recordings import Run

DIGEST = "def digest(self, node, cluster): ..."


def silenced(folder, senders="silence", body="", **verification):
    run = Run(folder, body)
    run.op(1, "n1", "write", "a", key="written")
    run.fault("withhold", 2, 17, "n3")
    run.rows[-1].evidence["n3"] = {"connections": 1}
    run.faults[-1] = replace(run.faults[-1], params={"senders": senders}, until="verified", least_ns=SECOND)
    if verification:
        evidence = {"missing": [], "digests": {}, "took_ns": 14 * SECOND, "limit_ns": 200 * SECOND} | verification
        run.note(17, "verify", "n3", dead_connections=["n3"], **evidence)
    return run


@pytest.mark.parametrize("why", ["the load ended", "its fault ended", "fault 1 (kill) began"])
def test_unfinished_verification_is_inconclusive_and_names_the_durations(tmp_path, why):
    check = silenced(tmp_path, outcome="skipped", why=why).check("recovery")
    assert check.verdict == "INCONCLUSIVE"
    assert why in check.summary and "403 s" in check.summary and "401 s" in check.summary


def test_fault_that_ends_before_its_verification_begins_is_inconclusive(tmp_path):
    assert silenced(tmp_path).check("recovery").verdict == "INCONCLUSIVE"


def test_finished_verification_passes(tmp_path):
    assert silenced(tmp_path, outcome="passed").check("recovery").verdict == "PASS"


def test_generated_plan_is_not_in_doubt(tmp_path):
    written = silenced(tmp_path, outcome="skipped", why="the load ended").case()
    generated = Case(written.run, replace(written.plan, strategy="storm"))
    assert list(unfinished_verifications.doubts(written))
    assert not list(unfinished_verifications.doubts(generated))


def test_divergence_names_the_dead_connections_and_a_remedy(tmp_path):
    digests = {"digests": {"n1": "a", "n2": "a", "n3": "b"}, "errors": {}, "stable": True, "waited_s": 200}
    violation = silenced(tmp_path, body=DIGEST, outcome="failed", digests=digests).violation("agreement")
    assert violation.rule == "agreement/states-differ"
    assert "dead connections to n3" in violation.sentence and "keepalive" in violation.sentence
    assert "no fault active" not in violation.sentence and "late" not in violation.sentence


@pytest.mark.parametrize(("senders", "words"), [("silence", "went silent"), ("wait", "arrived late")])
def test_lost_messages_are_not_called_late(tmp_path, senders, words):
    run = silenced(tmp_path, senders)
    assert words in str(Recording(run.case()).faults[0])
    assert words in narrative([(run.faults[0], ["n3"])])
