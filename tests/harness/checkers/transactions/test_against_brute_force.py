"""Every isolation level against a brute-force checker, on seeded random histories."""

from collections import Counter
from functools import cache
from typing import Any

import pytest

from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import History
from harness.checkers.linearizability.models import Model
from tests.harness.checkers.transactions.executions import (
    Executions,
    read_committed,
    read_uncommitted,
    serializable,
    snapshot_database,
    snapshot_isolated,
)

BRUTE_FORCE: dict[str, Any] = {
    "read-uncommitted": read_uncommitted,
    "read-committed": lambda ops, _, first: read_committed(ops, first),
    "snapshot-isolation": lambda ops, _, first: snapshot_isolated(ops, first),
    "serializable": lambda ops, _, first: serializable(ops, first, strict=False),
    "strict-serializable": lambda ops, _, first: serializable(ops, first, strict=True),
}


@cache
def model_for(first: tuple[tuple[Any, Any], ...], level: str) -> Model:
    return make_model("multi-register", dict(first), level)


def compare(executions: Executions, count: int, most: int = 4) -> Counter[tuple[str, bool | None]]:
    """Count the verdicts of each level; fail at the first wrong one."""
    tally: Counter[tuple[str, bool | None]] = Counter()
    for _ in range(count):
        ops, failed, first = executions.next(most)
        for level, brute_force in BRUTE_FORCE.items():
            result = check(History(ops, failed), model_for(tuple(first.items()), level))
            right = brute_force(ops, failed, first)
            assert result.legal in (None, right), (level, result.sentence, first, ops, failed)
            tally[level, result.legal] += 1
    return tally


@pytest.mark.slow
@pytest.mark.parametrize("write", ["append", "w"])
@pytest.mark.parametrize(("count", "most"), [(500, 4), pytest.param(2500, 5, marks=pytest.mark.slow)])
def test_checker_always_reaches_a_verdict_if_values_are_unique(write: str, count: int, most: int) -> None:
    tally = compare(Executions(count, write), count, most)
    for level in BRUTE_FORCE:
        assert tally[level, True] > 100
        assert tally[level, False] > 10
        assert tally[level, None] == 0


@pytest.mark.slow
@pytest.mark.parametrize("write", ["append", "w"])
def test_checker_never_gives_a_wrong_verdict_if_values_repeat(write: str) -> None:
    tally = compare(Executions(5, write, repeats=True), 150)
    assert tally["serializable", None] == tally["strict-serializable", None] == 0


@pytest.mark.parametrize("write", ["append", "w"])
def test_unknown_initial_values_never_cause_a_false_alarm(write: str) -> None:
    executions = Executions(6, write)
    models = {level: make_model("multi-register", "any", level) for level in BRUTE_FORCE}
    alarms = 0
    for _ in range(200):
        ops, failed, first = executions.next()
        for level, brute_force in BRUTE_FORCE.items():
            if check(History(ops, failed), models[level]).legal is False:
                assert not brute_force(ops, failed, first), (level, ops, failed)
                alarms += 1
    assert alarms > 20


@pytest.mark.slow
def test_checker_reaches_a_verdict_on_a_long_snapshot_isolation_history() -> None:
    history = History(snapshot_database(1, 1500))
    assert check(history, make_model("multi-register", None, "snapshot-isolation")).legal is True
    assert check(history, make_model("multi-register", None, "serializable")).legal is False
    assert check(history, make_model("multi-register", None, "snapshot-isolation"), steps=1).legal is None
