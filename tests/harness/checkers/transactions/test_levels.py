"""For each anomaly: a history that shows it, the level that it violates, and its explanation."""

from typing import Any

import pytest

from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op
from harness.checkers.linearizability.models import MultiRegister
from harness.checkers.transactions.levels import Level, check_levels

Steps = list[tuple[str, str, Any]]


def together(*transactions: Steps) -> list[Op]:
    """All in flight at once, so that time orders nothing."""
    return [Op(i, i, "txn", None, tuple(steps), tuple(steps), i, 100 + i) for i, steps in enumerate(transactions)]


def one_by_one(*transactions: Steps) -> list[Op]:
    return [Op(i, i, "txn", None, tuple(steps), tuple(steps), 2 * i, 2 * i + 1) for i, steps in enumerate(transactions)]


def a(key: str, value: Any) -> tuple[str, str, Any]:
    return "append", key, value


def r(key: str, value: Any) -> tuple[str, str, Any]:
    return "r", key, value


def w(key: str, value: Any) -> tuple[str, str, Any]:
    return "w", key, value


RC, SI, SERIALIZABLE, STRICT = Level


@pytest.mark.parametrize(
    ("ops", "name", "weakest"),
    [
        (together([a("x", 1), a("y", 1)], [a("x", 2), a("y", 2)], [r("x", (1, 2)), r("y", (2, 1))]), "G0", RC),
        (together([a("x", 1), r("y", (1,))], [a("x", 2), a("y", 1)], [r("x", (1, 2))]), "G1c", RC),
        (together([a("x", 1), a("x", 2)], [r("x", (1,))]), "G1b", RC),
        (together([w("x", 1), w("x", 2)], [r("x", 1)]), "G1b", RC),
        (together([r("x", (1,)), a("x", 1)]), "future-read", RC),
        (together([a("x", 1)], [a("x", 2)], [r("x", (1,))], [r("x", (2, 1))]), "incompatible-order", RC),
        (together([a("x", 1)], [r("x", (1, 1))]), "duplicate-elements", RC),
        (together([a("x", 1), a("x", 2)], [r("x", (2, 1))]), "own-order", RC),
        (together([a("x", 1)], [r("x", (1, 2))]), "phantom", RC),
        (together([w("x", 1)], [r("x", 7)]), "phantom", RC),
        (together([w("x", 1), r("x", 7)]), "phantom", RC),
        (together([a("x", 1), r("x", 7)]), "phantom", RC),
        (together([w("x", 1), w("x", 2)], [r("x", None), r("x", 1)]), "G1b", RC),
        (together([w("x", 1), w("y", 1)], [w("x", 2), w("y", 2)], [r("x", 1), r("y", 2)]), "no-write-order", SI),
        (together([w("x", 0)], [r("x", None), r("x", 0)]), "internal", SI),
        (together([r("x", None), a("x", 1), r("x", None)]), "internal", SI),
        (together([w("x", 1), r("x", 2)], [w("x", 2)]), "internal", SI),
        (together([r("x", None), a("x", 1)], [r("x", None), a("x", 2)]), "lost-update", SI),
        (together([r("x", 0), w("x", 1)], [r("x", 0), w("x", 2)], [w("x", 0)]), "lost-update", SI),
        (together([a("x", 1), a("y", 1)], [r("x", (1,)), r("y", None)]), "G-single", SI),
        (
            together(
                [a("x", 1), r("y", None)],
                [a("y", 1)],
                [r("x", None), r("y", (1,)), a("z", 1)],
                [r("z", (1,)), r("x", None)],
            ),
            "G2-item",
            SERIALIZABLE,
        ),
        (
            together([a("x", 1)], [r("x", (1,)), r("y", None)], [a("y", 1)], [r("y", (1,)), r("x", None)]),
            "G-nonadjacent",
            SI,
        ),
        (together([r("x", None), a("y", 1)], [r("y", None), a("x", 1)]), "G2-item", SERIALIZABLE),
        (together([r("x", None), w("y", 1)], [r("y", None), w("x", 1)]), "G2-item", SERIALIZABLE),
        (one_by_one([a("x", 1)], [r("x", None)]), "G-single-realtime", STRICT),
        (one_by_one([a("x", 1)], [a("x", 2)], [r("x", (2, 1))]), "G0-realtime", STRICT),
        (one_by_one([r("x", (1,))], [a("x", 1)]), "G1c-realtime", STRICT),
    ],
)
def test_each_anomaly_violates_its_level(ops: list[Op], name: str, weakest: Level) -> None:
    judgement = check_levels(ops)
    assert judgement.weakest_broken is weakest
    assert judgement.broken_by[weakest].name == name
    result = check(History(ops), MultiRegister())
    assert (result.legal, result.engine) == (False, "dependencies")
    assert name in result.sentence
    assert result.ops and result.because


@pytest.mark.parametrize(
    "ops",
    [
        one_by_one([a("x", 1)], [r("x", (1,)), a("x", 2)], [r("x", (1, 2))]),
        together([r("x", None), a("y", 1)], [r("x", None), r("y", (1,)), a("x", 1)]),
        together([a("x", 1), a("x", 2)], [r("x", (1, 2))]),
        together([a("x", 1), r("x", (1,))], [r("x", None)]),
        one_by_one([w("x", 1)], [w("y", 1)], [r("x", 1), r("y", 1)]),
        one_by_one([r("x", None), w("x", 1)], [r("x", 1), w("x", 2)], [r("x", 2)]),
    ],
)
def test_near_misses_satisfy_every_level(ops: list[Op]) -> None:
    assert set(check_levels(ops).holds.values()) == {True}


def test_dirty_read_violates_read_committed() -> None:
    failed = Op(0, 0, "txn", None, (a("x", 1),), UNKNOWN, 0, 1)
    judgement = check_levels([Op(1, 1, "txn", None, (r("x", None),), (r("x", (1,)),), 2, 3)], [failed])
    assert judgement.broken_by[RC].name == "G1a"


def test_pending_transaction_is_treated_as_committed_if_its_write_was_read() -> None:
    pending = Op(0, 0, "txn", None, (a("x", 1), a("y", 1)), UNKNOWN, 0, NEVER)
    half = Op(1, 1, "txn", None, (), (r("x", (1,)), r("y", None)), 2, 3)
    assert check_levels([pending, half]).broken_by[SI].name == "G-single"
    none = Op(1, 1, "txn", None, (), (r("x", None), r("y", None)), 2, 3)
    assert check_levels([pending, none]).weakest_broken is None


def test_verdict_follows_the_requested_level() -> None:
    skew = History(together([r("x", None), w("y", 1)], [r("y", None), w("x", 1)]))
    verdicts = {}
    for level in Level:
        model = MultiRegister()
        model.level = level.value
        result = check(skew, model)
        verdicts[level] = result.legal
        assert result.stats["levels"]["serializable"] is False
        assert result.stats["levels"]["read-committed"] is True
    assert verdicts == {RC: True, SI: True, SERIALIZABLE: False, STRICT: False}


def uncommitted(ops: list[Op]) -> bool | None:
    model = MultiRegister()
    model.level = "read-uncommitted"
    return check(History(ops), model).legal


def test_read_uncommitted_orders_only_the_writes() -> None:
    assert uncommitted(together([a("x", 1), a("x", 2)], [r("x", (1,))])), "G1b"
    assert uncommitted(together([a("x", 1), r("y", (1,))], [a("x", 2), a("y", 1)], [r("x", (1, 2))])), "G1c"
    assert not uncommitted(
        together([a("x", 1), a("y", 1)], [a("x", 2), a("y", 2)], [r("x", (1, 2))], [r("y", (2, 1))])
    ), "G0"
    assert not uncommitted(together([a("x", 1)], [a("x", 2)], [r("x", (1,))], [r("x", (2, 1))])), "incompatible-order"


def test_cycle_is_explained_edge_by_edge() -> None:
    result = check(History(together([r("x", None), a("y", 1)], [r("y", None), a("x", 1)])), MultiRegister())
    assert (result.rule, [op.index for op in result.ops]) == ("G2-item", [0, 1])
    assert "snapshot isolation holds" in result.sentence
    assert any(reason.startswith("T1") and "from x" in reason for reason in result.because)
    assert any(reason.startswith("T2") and "from y" in reason for reason in result.because)


def test_long_history_with_many_readers_and_writers_of_one_key_is_checked() -> None:
    """Where every one of many comes before every one of many others, the graph must not grow by their product."""
    many = 3000
    ops = together(*([r("x", None)] for _ in range(many)), *([a("x", i)] for i in range(many)))
    judgement = check_levels(ops)
    assert judgement.weakest_broken is None
    assert sum(map(len, judgement.found.graph.out)) < 10 * many


def test_a_read_that_began_before_the_write_it_missed_is_not_called_stale() -> None:
    steps = (r("x", ()), r("y", (2,)))
    long_read = Op(2, 2, "txn", None, steps, steps, -1, 9)
    overlapping = check(History([long_read, *one_by_one([a("x", 1)], [a("y", 2)])], []), MultiRegister())
    afterwards = check(History(one_by_one([a("x", 1)], [r("x", ())]), []), MultiRegister())
    assert overlapping.legal is False and "stale" not in overlapping.sentence
    assert afterwards.legal is False and "stale" in afterwards.sentence
