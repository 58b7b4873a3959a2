"""`torture simulate --lockstep` works from any seed, as `make torture` needs."""

import json
from itertools import count

import pytest
from click.testing import CliRunner

from harness.api.options import normalized
from harness.commands.cli import torture
from harness.paxos.planning import simulated_tasks


@pytest.mark.slow
def test_lockstep_skips_a_plan_that_only_the_simulator_can_run(tmp_path):
    make = simulated_tasks(normalized({}))
    seed = next(seed for seed in count() if make(seed).make_plan().costs is not None)
    options = ["--seed", str(seed), "--runs", "1", "--jobs", "1", "--lockstep", "1", "--store", str(tmp_path), "--json"]

    result = CliRunner().invoke(torture, ["simulate", *options], standalone_mode=False, catch_exceptions=False)

    assert result.return_value == 0
    assert json.loads(result.stdout)["confirmed_in_lockstep"] == 1
