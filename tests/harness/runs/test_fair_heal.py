"""A generated plan leaves a minority broken only if the system promises to do without it."""

import pytest

from tests.harness.runs.habits import plan_with

FAILS_OVER = "failover_s = 5"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "heals"),
    [
        pytest.param("", {"all"}, id="no failover"),
        pytest.param("quorum_sizes = {'all': 2}", {"all"}, id="a quorum, but no failover"),
        pytest.param(FAILS_OVER, {"all"}, id="no promise"),
        pytest.param(f"{FAILS_OVER}; quorum_sizes = {{'all': 3}}", {"all"}, id="needs every node"),
        pytest.param(f"{FAILS_OVER}; quorum_sizes = {{'all': 2}}", {"all", "majority"}, id="a majority must serve"),
    ],
)
def test_only_a_promised_majority_is_healed_alone(tmp_path, system, heals):
    options = {"strategy": "fast_uniform", "nodes": 3, "kinds": None}
    assert {plan_with(tmp_path, system=system, seed=seed, **options).heal for seed in range(8)} == heals
