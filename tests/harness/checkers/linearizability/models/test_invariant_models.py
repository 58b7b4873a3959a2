"""Models with their own invariants: the histories that each accepts, and those that it rejects by which rule."""

from collections.abc import Iterable
from typing import Any

import pytest

from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, freeze
from harness.checkers.linearizability.models import MODELS

Asked = tuple[Any, ...]
"""(f, value, answer[, client[, key]])"""


def one_by_one(*asked: Asked) -> list[Op]:
    return [
        Op(
            i,
            more[0] if more else 0,
            f,
            more[1] if len(more) > 1 else None,
            freeze(value),
            freeze(answer),
            2 * i,
            2 * i + 1,
        )
        for i, (f, value, answer, *more) in enumerate(asked)
    ]


def judge(name: str, ops: Iterable[Op], failed: Iterable[Op] = (), init: Any = None) -> tuple[bool | None, str]:
    model = MODELS[name]() if init is None else MODELS[name](init)
    result = check(History(list(ops), list(failed)), model)
    assert (result.legal is False) == bool(result.ops)
    return result.legal, result.rule


def transfer(source: int, target: int, amount: int) -> dict[str, int]:
    return {":from": source, ":to": target, ":amount": amount}


SEND, POLL = "send", "poll"
LEGAL = [
    (
        "bank",
        one_by_one(
            ("read", None, {0: 10, 1: 10}), ("transfer", transfer(0, 1, 4), None), ("read", None, {0: 6, 1: 14})
        ),
    ),
    ("bank", one_by_one(("read", None, [10, 10]), ("transfer", [0, 1, 4], None), ("read", None, [10, 10]))),
    ("bank", one_by_one(("read", None, {"0": "-5", "1": "25"}))),
    ("solvent-bank", one_by_one(("read", None, {0: 0, 1: 20}))),
    (
        "current-bank",
        one_by_one(("read", None, {0: 10, 1: 10}), ("transfer", transfer(0, 1, 4), None), ("read", None, [6, 14])),
    ),
    ("unique-ids", one_by_one(("generate", None, 1), ("generate", None, "1"), ("generate", None, [1, 0]))),
    (
        "leader",
        one_by_one(
            ("leader", None, [1, "a"]), ("leader", None, {"term": 2, "leader": "b"}), ("leader", None, [1, "a"])
        ),
    ),
    ("leader", one_by_one(("leader", None, [1, None]), ("leader", None, [1, "a"]))),
    ("stale-set", one_by_one(("add", 1, None), ("read", None, []), ("read", None, [1]))),
    ("stale-counter", one_by_one(("add", 2, None), ("read", None, 0), ("inc", None, None), ("read", None, 3))),
    ("watch", one_by_one(("write", 1, None), ("write", 2, None), ("watch", None, [1, 2]), ("watch", None, [2]))),
    ("watch", one_by_one(("write", 1, None), ("write", 2, None), ("watch", None, [[5, 1], [9, 2]]))),
    ("log", one_by_one((SEND, "a", 0, 0, "t"), (SEND, "b", 1, 0, "t"), (POLL, None, [[0, "a"], [1, "b"]], 1, "t"))),
    (
        "log",
        one_by_one((SEND, [[":send", 0, 1]], [[":send", 0, [0, 1]]]), (POLL, [[":poll"]], [[":poll", {0: [[0, 1]]}]])),
    ),
    ("log", one_by_one((SEND, "a", 3, 0, "t"), (SEND, "b", 7, 0, "t"), (POLL, None, [[3, "a"], [7, "b"]], 1, "t"))),
    (
        "unordered-queue",
        one_by_one(("enqueue", 1, None), ("enqueue", 2, None), ("dequeue", None, 2), ("drain", None, [1])),
    ),
    (
        "fifo-queue",
        one_by_one(("enqueue", 1, None), ("enqueue", 2, None), ("drain", None, [1, 2]), ("dequeue", None, None)),
    ),
]
ILLEGAL = [
    ("bank", one_by_one(("read", None, {0: 10, 1: 10}), ("read", None, {0: 6, 1: 10})), "total-changed"),
    ("bank", one_by_one(("read", None, {0: 10, 1: 10}), ("read", None, {0: 20})), "missing-account"),
    ("solvent-bank", one_by_one(("read", None, {0: -1, 1: 21})), "negative-balance"),
    (
        "current-bank",
        one_by_one(("read", None, [10, 10]), ("transfer", [0, 1, 4], None), ("read", None, [10, 10])),
        "no-state-left",
    ),
    ("unique-ids", one_by_one(("generate", None, 1), ("generate", None, 2), ("generate", None, 1)), "given-twice"),
    ("leader", one_by_one(("leader", None, [1, "a"]), ("leader", None, {":term": 1, ":leader": "b"})), "two-leaders"),
    ("stale-set", one_by_one(("add", 1, None), ("read", None, [1]), ("read", None, [])), "lost"),
    ("stale-set", one_by_one(("add", 1, None), ("read", None, [])), "lost"),
    ("stale-set", one_by_one(("add", 1, None), ("read", None, [1, 1])), "twice-in-set"),
    ("stale-set", one_by_one(("add", 1, None), ("read", None, [1, 2])), "phantom"),
    ("stale-counter", one_by_one(("add", 2, None), ("read", None, 0)), "wrong-sum"),
    ("watch", one_by_one(("write", 1, None), ("watch", None, [1, 1])), "seen-twice"),
    ("watch", one_by_one(("write", 1, None), ("watch", None, [2])), "phantom"),
    ("watch", one_by_one(("write", 1, None), ("write", 2, None), ("watch", None, [2, 1])), "order"),
    (
        "watch",
        one_by_one(("write", 1, None), ("write", 2, None), ("write", 3, None), ("watch", None, [1, 3])),
        "missed",
    ),
    ("watch", one_by_one(("write", 1, None), ("write", 2, None), ("watch", None, [[9, 1], [5, 2]])), "revisions"),
    ("log", one_by_one((SEND, "a", 0, 0, "t"), (SEND, "b", 0, 0, "t"), (POLL, None, [[0, "a"]], 1, "t")), "two-values"),
    ("log", one_by_one((SEND, "a", 0, 0, "t"), (POLL, None, [[0, "a"], [1, "a"]], 1, "t")), "two-places"),
    ("log", one_by_one((POLL, None, [[0, "a"]], 1, "t")), "phantom"),
    ("log", one_by_one((SEND, "a", 0, 0, "t"), (SEND, "b", 1, 0, "t"), (POLL, None, [[1, "b"]], 1, "t")), "lost"),
    (
        "log",
        one_by_one(
            (SEND, "a", 0, 0, "t"),
            (SEND, "b", 1, 0, "t"),
            (SEND, "c", 2, 0, "t"),
            (POLL, None, [[0, "a"], [1, "b"], [2, "c"]], 1, "t"),
            (POLL, None, [[0, "a"], [2, "c"]], 2, "t"),
        ),
        "skipped",
    ),
    (
        "log",
        one_by_one((SEND, "a", 0, 0, "t"), (POLL, None, [[0, "a"]], 1, "t"), (POLL, None, [[0, "a"]], 1, "t")),
        "backwards",
    ),
    ("log", one_by_one((SEND, "a", 1, 0, "t"), (SEND, "b", 0, 1, "t"), (POLL, None, [[0, "b"]], 2, "t")), "send-order"),
    ("unordered-queue", one_by_one(("enqueue", 1, None), ("drain", None, [])), "lost"),
    ("unordered-queue", one_by_one(("enqueue", 1, None), ("drain", None, [1]), ("dequeue", None, 1)), "dequeued-twice"),
    ("unordered-queue", one_by_one(("enqueue", 1, None), ("drain", None, []), ("dequeue", None, 1)), "lost"),
    ("unordered-queue", one_by_one(("dequeue", None, 1), ("enqueue", 1, None)), "too-early"),
    ("fifo-queue", one_by_one(("enqueue", 1, None), ("enqueue", 2, None), ("drain", None, [2, 1])), "out-of-order"),
    ("fifo-queue", one_by_one(("enqueue", 1, None), ("enqueue", 2, None), ("dequeue", None, 2)), "out-of-order"),
    ("fifo-queue", one_by_one(("enqueue", 1, None), ("dequeue", None, None), ("dequeue", None, 1)), "lost"),
    ("fifo-queue", one_by_one(("enqueue", 1, None), ("drain", None, [])), "lost"),
]


@pytest.mark.parametrize(("name", "ops"), LEGAL)
def test_legal_histories_are_accepted(name: str, ops: list[Op]) -> None:
    assert judge(name, ops) == (True, "")


@pytest.mark.parametrize(("name", "ops", "rule"), ILLEGAL)
def test_illegal_histories_are_rejected_with_the_right_rule(name: str, ops: list[Op], rule: str) -> None:
    assert judge(name, ops) == (False, rule)


@pytest.mark.parametrize("name", ["bank", "unique-ids", "leader", "stale-set", "stale-counter", "watch", "log"])
def test_history_without_replies_does_not_pass(name: str) -> None:
    asks = {"bank": "transfer", "unique-ids": "generate", "stale-set": "add", "stale-counter": "add", "log": "send"}
    value = [0, 1, 2] if name == "bank" else 1
    op = Op(0, 0, asks.get(name, name), None, freeze(value), UNKNOWN, 0, NEVER)
    assert judge(name, [op])[0] is None


def test_phantom_value_names_the_failed_operation_that_wrote_it() -> None:
    failed = Op(0, 0, "add", None, 1, UNKNOWN, 0, 1)
    result = check(History([Op(1, 1, "read", None, None, (1,), 2, 3)], [failed]), MODELS["stale-set"]())
    assert (result.rule, result.ops[1]) == ("phantom", failed)


def test_stale_set_reports_how_late_an_element_appeared() -> None:
    ops = one_by_one(("add", "x", None), ("read", None, []), ("read", None, []), ("read", None, ["x"]))
    result = check(History(ops), MODELS["stale-set"]())
    assert (result.legal, result.stats["late_elements"], result.stats["late_by"]) == (True, 1, 3)
    assert "(x) by 3 events" in result.sentence


def test_stale_set_accepts_overlapping_reads_that_disagree_about_an_element() -> None:
    """It began before the one that lacks the element, and ended after it."""
    ops = [
        Op(0, 0, "add", None, 1, None, 0, 1),
        Op(1, 1, "read", None, None, (1,), 2, 9),
        Op(2, 2, "read", None, None, (), 3, 4),
    ]
    assert judge("stale-set", ops) == (True, "")


def test_bank_total_can_be_given_as_init() -> None:
    ops = one_by_one(("read", None, {0: 10, 1: 10}))
    assert judge("bank", ops, init=20) == (True, "")
    assert judge("bank", ops, init={"0": 15, "1": 15}) == (False, "total-changed")


def test_semaphore_reports_the_number_of_permits_needed() -> None:
    ops = one_by_one(("acquire", None, None), ("acquire", None, None, 1), ("release", None, None))
    result = check(History(ops), MODELS["semaphore"]())
    assert (result.legal, "semaphore of 2 or more" in result.sentence) == (True, True)
    assert judge("semaphore", ops, init=1) == (False, "too-many-permits")
    assert judge("semaphore", one_by_one(("release", None, None))) == (False, "nothing-to-release")


def test_concurrent_drains_can_each_return_part_of_the_queue() -> None:
    ops = one_by_one(("enqueue", 1, None), ("enqueue", 2, None))
    ops += [Op(9, 1, "drain", None, None, (1,), 10, 20), Op(10, 2, "drain", None, None, (2,), 11, 21)]
    for name in ("unordered-queue", "fifo-queue"):
        assert judge(name, ops) == (True, "")


def test_element_missing_from_a_drain_is_legal_if_an_indeterminate_dequeue_could_have_taken_it() -> None:
    ops = [*one_by_one(("enqueue", 1, None)), Op(1, 1, "dequeue", None, None, UNKNOWN, 3, NEVER)]
    ops.append(Op(2, 2, "drain", None, None, (), 5, 6))
    assert judge("unordered-queue", ops) == (True, "")


@pytest.mark.parametrize("model", ["bank", "current-bank"])
@pytest.mark.parametrize(
    ("before", "amount", "after", "legal"),
    [
        ([0.3, 0.0], 0.1, [0.2, 0.1], True),
        ([0.3, 0.0], 0.1, [0.2, 0.09], False),
        ([1e9, 0.0], 0.01, [1e9 - 0.01, 0.0], False),
        ([1e15, 0.0], 1, [1e15 - 1, 0.0], False),
        ([10**20, 0], 1, [10**20 - 1, 0], False),
    ],
)
def test_bank_tolerates_rounding_but_no_loss(model, before, amount, after, legal):
    ops = one_by_one(("read", None, before), ("transfer", [0, 1, amount], None), ("read", None, after))
    assert check(History(ops), MODELS[model]()).legal is legal


@pytest.mark.parametrize("model", ["bank", "current-bank"])
@pytest.mark.parametrize(("read", "legal"), [([6, 14], True), ([-4, 4], False)])
def test_numeric_init_of_a_bank_is_its_total(model, read, legal):
    ops = one_by_one(("transfer", [0, 1, 4], None), ("read", None, read))
    assert check(History(ops), MODELS[model](20)).legal is legal
