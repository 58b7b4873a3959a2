"""A bug in an optional rule gets plans that use this rule, in whatever file it stands."""

from pathlib import Path

import pytest

from harness.paxos.mutation.aim import FAMILIES, IDENTIFIERS, METHODS, MODULES, strategy_for
from harness.paxos.mutation.override_calls import counting
from nemesis.strategies import STRATEGIES
from paxos_impl.mutants.registry import find
from paxos_impl.parts import CORRECT

OWN_FILE = Path(__file__).with_name("own_bugs.py")


@pytest.mark.parametrize(
    ("bug", "strategy"),
    [("Z01", "members"), ("Z15", "damaged-disk"), ("Z21", "reads"), ("Z29", "multi_ops"), ("Z38", "portfolio")],
)
def test_strategy_is_selected_by_the_method_that_the_planted_bug_overrides(bug: str, strategy: str) -> None:
    mutants = find(f"{OWN_FILE}:{bug}")
    assert [strategy_for("portfolio", mutants, seed) for seed in range(4)] == [*[strategy] * 3, "portfolio"]
    assert strategy_for("jepsen", mutants) == "jepsen", "one that was asked for by name stays"


def test_strategy_selection_tables_name_only_existing_strategies_and_methods() -> None:
    assert {*METHODS, *MODULES, *IDENTIFIERS, *FAMILIES.values()} <= STRATEGIES.keys()
    known = {name for class_ in vars(CORRECT).values() for name in dir(class_)}
    assert {name for names in METHODS.values() for name in names} <= known


def test_call_counting_does_not_affect_strategy_selection() -> None:
    mutants = find(f"{OWN_FILE}:Z37")
    with counting(mutants):
        assert strategy_for("portfolio", mutants) == "resumed-election"
