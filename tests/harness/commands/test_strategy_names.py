"""Strategies are listed by the system they fit."""

import json

import pytest

from harness.commands.cli import main
from harness.examples import my_store
from harness.runs.system_plan import PlanOptions, plan_for


def test_the_strategies_listed_for_a_system_make_plans_for_it(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["list", "strategies", "--system", my_store.__file__, "--json"])
    names = [row["strategy"] for row in json.loads(capsys.readouterr().out)["strategies"]]
    assert "storm" in names and "portfolio" not in names
    for name in names:
        plan = plan_for(PlanOptions(my_store.__file__, strategy=name, seed=1))
        assert plan.faults or plan.storm
