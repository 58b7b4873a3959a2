"""A client program's ``fail`` shows that a node is back only with evidence, in whatever words."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from harness.record.rows import REFUSED_OR_UNREACHED, FaultEvent
from tests.harness.programs.checks.recordings import NODES, Run, ns

STARTING, HEALTHY, DEAD, HEALED, POWERED_ON = 0.5, 1, 2.5, 20.2, 22
WORDINGS = list(permutations(["not the leader", "kaputt"]))


def recovery(tmp_path, errors, error_class=REFUSED_OR_UNREACHED):
    """``errors``: a time -> why the client of n3 fails then, or None for a success. n3 is dead from 2 s to 3 s."""
    run = Run(tmp_path)
    run.fault("kill", 2, 3, "n3")
    run.rows += [
        FaultEvent(ns(20.5), "begin", -1, "power", NODES, {}),
        FaultEvent(ns(23), "end", -1, "power", NODES, {}),
    ]
    for at, error in errors.items():
        run.op(at, "n3", "read", outcome="fail" if error else "ok")
        run.history[-1] = replace(run.history[-1], error=error and f"{error_class}: {error}")
    return run.check("recovery")


@pytest.mark.parametrize("end", [HEALED, POWERED_ON])
@pytest.mark.parametrize(("last", "other"), WORDINGS)
@pytest.mark.parametrize(
    ("earlier", "verdict"),
    [
        pytest.param({HEALTHY: "last", DEAD: "other"}, "PASS", id="as a healthy follower"),
        pytest.param({STARTING: "other", HEALTHY: "last"}, "PASS", id="as a follower that started slowly"),
        pytest.param({HEALTHY: "other", DEAD: "last"}, "INCONCLUSIVE", id="as a dead node"),
        pytest.param({HEALTHY: "last", DEAD: "last"}, "INCONCLUSIVE", id="one error for everything"),
        pytest.param({STARTING: "last", HEALTHY: "other"}, "INCONCLUSIVE", id="as a node that is starting"),
        pytest.param({HEALTHY: "other"}, "INCONCLUSIVE", id="a new error"),
    ],
)
def test_evidence_decides_and_wording_does_not(tmp_path, earlier, verdict, last, other, end):
    errors = {at: last if which == "last" else other for at, which in earlier.items()}
    result = recovery(tmp_path, errors | {HEALED: None, POWERED_ON: None} | {end: last})
    assert result.verdict == verdict
    assert ('add "reached"' in result.summary) == (verdict == "INCONCLUSIVE")


def test_client_that_has_reached_the_node_needs_no_evidence(tmp_path):
    assert recovery(tmp_path, {POWERED_ON: "kaputt"}, "Refused").verdict == "PASS"


def test_node_that_serves_after_a_doubtful_error_is_back(tmp_path):
    assert recovery(tmp_path, {DEAD: "kaputt", POWERED_ON: "kaputt", POWERED_ON + 0.5: None}).verdict == "PASS"
