"""A majority must keep serving during a minority's fault, if it has shown or declared that it can."""

import pytest
from msgspec.structs import replace

from tests.harness.programs.checks.recordings import NODES, Run

RULE = "recovery/majority-stalled"


def stalled(directory, *, served_at="n1", silent_s=15, must_serve=True):
    """n3 is cut off from 1 s to 19 s. Writes succeed at first, and fail for the last ``silent_s`` seconds."""
    run = Run(directory)
    run.settle_ns = 10 * 10**9
    run.fault("partition", 1, 19, "n3")
    run.faults[0] = replace(run.faults[0], must_serve=must_serve)
    for number in range(2, 38):
        at = number / 2 + 0.1
        succeeds = at < 19 - silent_s
        run.op(at, served_at if succeeds else "n1", "write", f"v{number}", outcome="ok" if succeeds else "fail")
    return run


def test_majority_that_stops_serving_fails(tmp_path):
    violation = stalled(tmp_path).violation("recovery")
    assert violation.rule == RULE
    assert len(violation.operations) == 2


@pytest.mark.parametrize(
    "near_miss",
    [{"silent_s": 9}, {"silent_s": 18}, {"served_at": "n3"}, {"must_serve": False}],
    ids=["short pause", "never served", "only the absent node served", "not demanded"],
)
def test_near_misses_pass(tmp_path, near_miss):
    assert stalled(tmp_path, **near_miss).rules("recovery") == []


def test_second_fault_excuses_the_stall(tmp_path):
    run = stalled(tmp_path)
    run.fault("pause", 4, 18, "n2")
    assert run.rules("recovery") == []


def never_served(directory, quorum=(NODES, 2), sent_to="n1"):
    run = Run(directory, f"quorum_sizes = {{'all': {quorum[1]}}}")
    run.note(-2, "quorum", quorums=[quorum])
    run.settle_ns = 10 * 10**9
    run.fault("pause", 1, 19, "n3")
    run.faults[0] = replace(run.faults[0], must_serve=True)
    for second in range(2, 18):
        run.op(second, sent_to, "write", f"v{second}", outcome="info")
    return run


def test_declared_quorum_must_serve_from_the_start_unless_another_node_is_down(tmp_path):
    run = never_served(tmp_path)
    assert run.rules("recovery") == [RULE]
    run.note(0.5, "exit", "n2", code=0, said="")
    assert RULE not in run.rules("recovery")


@pytest.mark.parametrize(
    "near_miss",
    [{"quorum": (NODES, 3)}, {"quorum": (NODES[:2], 1)}, {"sent_to": "n3"}],
    ids=["no quorum is left", "the absent node's role has none", "only the absent node was asked"],
)
def test_near_misses_of_a_declared_quorum_pass(tmp_path, near_miss):
    assert never_served(tmp_path, **near_miss).rules("recovery") == []
