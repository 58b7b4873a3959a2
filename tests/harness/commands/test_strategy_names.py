"""Strategies have a descriptive and a released name, and are listed by the system they fit."""

from __future__ import annotations

import json

import pytest

from harness.cli import main
from harness.examples import my_store
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.strategies import STRATEGIES, generate
from nemesis.strategies.names import DESCRIPTIVE


def test_both_names_of_a_strategy_generate_the_same_plan() -> None:
    assert DESCRIPTIVE.keys() <= STRATEGIES.keys()
    assert len({*DESCRIPTIVE.values(), *STRATEGIES}) == len(DESCRIPTIVE) + len(STRATEGIES)
    assert generate("slow-everything", 3) == generate("molasses", 3)


def test_the_strategies_listed_for_a_system_make_plans_for_it(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["list", "strategies", "--system", my_store.__file__, "--json"])
    names = [row["name"] for row in json.loads(capsys.readouterr().out)["strategies"]]
    assert "storm" in names and "portfolio" not in names
    for name in names:
        plan = plan_for(PlanOptions(my_store.__file__, strategy=name, seed=1))
        assert plan.faults or plan.storm
