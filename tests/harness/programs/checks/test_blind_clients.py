"""A client whose writes succeed while all nodes are dead yields no figures."""

import pytest

from tests.harness.programs.checks.recordings import NODES, Run


@pytest.mark.parametrize(
    ("dead", "function", "outcome", "is_measured"),
    [
        (NODES, "write", "ok", False),
        (NODES[:2], "write", "ok", True),
        (NODES, "write", "info", True),
        (NODES, "read", "ok", True),
    ],
)
def test_figures_need_a_client_that_notices_dead_nodes(tmp_path, dead, function, outcome, is_measured):
    run = Run(tmp_path)
    for start, node in enumerate(dead, start=1):
        run.fault("kill", start, 15, node)
    for second in range(4, 14):
        run.op(second, "n3", function, f"v{second}", outcome=outcome)
    metrics = run.results().metrics
    assert (metrics["served_share"] is not None) == bool(metrics["due_latency_ns"]) == is_measured
    assert run.check("availability").not_tested != is_measured
