"""A stall between two faults fails the run, although the later fault cures it."""

import pytest

from harness.record.outage_causes import HOST_STALLS
from tests.guilty_twins import guilty_twin
from tests.harness.programs.checks.recordings import NODES, ZERO_NS, Run

RECOVERY_NS = 5 * 10**9


def stalled(
    tmp_path, first=("pause", 1, 2), nodes=NODES, functions=("read", "write"), until=16, outcome="info", body=""
):
    """These nodes fail these functions from 2 s on. A kill follows at 16 s."""
    run = Run(tmp_path, body)
    run.settle_ns = RECOVERY_NS
    run.note(-0.5, "workload", name="test", model="cas-register", init=None, failover_s=45)
    run.fault(*first, "n1")
    run.fault("kill", 16, 17, *NODES)
    for second in range(20):
        for node in NODES:
            for function in ("read", "write"):
                has_failed = node in nodes and function in functions and 2 <= second < until
                value = "v" if function == "write" else None
                key = f"{node}-{function}-{second}"
                run.op(second + 0.1, node, function, value, key=key, outcome=outcome if has_failed else "ok")
    return run


@pytest.mark.parametrize(
    "stall",
    [
        pytest.param({}, id="everything"),
        pytest.param({"functions": ["write"]}, id="only writes"),
        pytest.param({"functions": ["read"]}, id="only reads"),
        pytest.param({"nodes": ["n3"]}, id="one node beside serving peers"),
        pytest.param({"outcome": "fail"}, id="all nodes refuse"),
        pytest.param({"until": 10}, id="recovers by itself, but too late"),
        pytest.param({"first": ("partition", 1, 3)}, id="beyond the backoff of TCP"),
    ],
)
@guilty_twin("outage/lasting")
def test_stall_beyond_the_recovery_time_fails(tmp_path, stall):
    assert stalled(tmp_path, **stall).rules("recovery") == ["recovery/no-progress"]


@pytest.mark.parametrize(
    "stall",
    [
        pytest.param({"until": 7}, id="recovers in time"),
        pytest.param({"first": ("pause", 1, 12)}, id="the quiet period is short"),
        pytest.param({"first": ("partition", 1, 7)}, id="within the backoff of TCP"),
        pytest.param({"nodes": ["n3"], "outcome": "fail"}, id="one node refuses"),
        pytest.param({"nodes": ["n2", "n3"]}, id="only a leader serves"),
        pytest.param(
            {"first": ("disk_full", 1, 2), "functions": ["write"], "body": "read_only_after = ('disk_full',)"},
            id="declared to be read-only",
        ),
    ],
)
def test_explained_outage_is_no_stall(tmp_path, stall):
    assert stalled(tmp_path, **stall).rules("recovery") == []


def test_pause_of_the_load_is_no_stall(tmp_path):
    run = Run(tmp_path)
    run.settle_ns = RECOVERY_NS
    run.op(0.5, "n1", "write", "v1")
    for at in (1, 2, 18, 19):
        run.op(at, "n1", "write", f"v{at}0", outcome="info")
    assert run.rules("recovery") == []


@pytest.mark.parametrize(
    ("starved_at_s", "rules"),
    [
        pytest.param([3, 4, 5], [], id="the host held up the restart"),
        pytest.param([3], ["recovery/no-progress"], id="only for a moment"),
        pytest.param([0, 1, 18, 19], ["recovery/no-progress"], id="at another time"),
    ],
)
@guilty_twin("outage/starved")
def test_stall_on_a_slow_host_is_no_violation(tmp_path, starved_at_s, rules):
    run = stalled(tmp_path)
    run.note(24, HOST_STALLS, stalls=[], starved=[(ZERO_NS + second * 10**9, 400_000_000) for second in starved_at_s])
    assert run.rules("recovery") == rules
    assert run.check("recovery").verdict == ("FAIL" if rules else "INCONCLUSIVE")
