"""Which model is inferred for a history, and what is reported if two fit."""

from pathlib import Path
from typing import Any

import pytest

from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import compare_other_models, guess_model, make_model
from harness.checkers.linearizability.history import History, Op, freeze
from harness.errors import UserError
from harness.workloads.catalogue import WORKLOADS


def one_by_one(*asked: tuple[Any, ...]) -> History:
    return History(
        [
            Op(i, more[0] if more else 0, f, None, freeze(value), freeze(answer), 2 * i, 2 * i + 1)
            for i, (f, value, answer, *more) in enumerate(asked)
        ]
    )


@pytest.mark.parametrize(
    ("asked", "name"),
    [
        ([("read", None, {0: 1}), ("transfer", {"from": 0}, None)], "bank"),
        ([("generate", None, 1)], "unique-ids"),
        ([("leader", None, [1, "a"])], "leader"),
        ([("write", 1, None), ("watch", None, [1])], "watch"),
        ([("send", [[":send", 0, 1]], None)], "log"),
        ([("txn", [[":send", 0, 1], [":poll"]], None)], "log"),
        ([("txn", [[":append", 0, 1]], None)], "multi-register"),
        ([("enqueue", 1, None), ("drain", None, [1])], "unordered-queue"),
        ([("acquire", None, None)], "mutex"),
        ([("acquire", 2, None)], "semaphore"),
        ([("acquire", {":client": "a"}, {":client": "a"})], "owned-lock"),
        ([("acquire", None, 5)], "fenced-lock"),
        ([("add", 1, None), ("read", None, [1])], "set"),
        ([("add", 1, None), ("read", None, 1)], "counter"),
    ],
)
def test_model_is_inferred_from_the_history(asked: list[tuple[Any, ...]], name: str) -> None:
    assert guess_model(one_by_one(*asked)) == name


def judge(history: History) -> Any:
    name = guess_model(history)
    return compare_other_models(history, name, check(history, make_model(name)))


def test_no_verdict_if_the_candidate_models_for_a_history_disagree() -> None:
    two_at_once = one_by_one(("acquire", None, None), ("acquire", None, None, 1), ("release", None, None))
    result = judge(two_at_once)
    assert result.legal is None
    assert "semaphore of 2" in result.sentence
    assert "--model mutex or --model semaphore" in result.sentence
    out_of_order = one_by_one(("enqueue", 1, None), ("enqueue", 2, None), ("dequeue", None, 2))
    assert "--model unordered-queue or --model fifo-queue" in judge(out_of_order).sentence


def test_verdict_is_given_if_all_candidate_models_for_a_history_agree() -> None:
    assert judge(one_by_one(("acquire", None, None), ("release", None, None))).legal is True
    assert judge(one_by_one(("release", None, None))).legal is False
    assert judge(one_by_one(("enqueue", 1, None), ("dequeue", None, 1))).legal is True
    assert judge(one_by_one(("dequeue", None, 1))).legal is False


def test_illegal_history_gets_a_note_if_a_weaker_model_would_accept_it() -> None:
    late = judge(one_by_one(("add", "a", None), ("read", None, []), ("read", None, ["a"])))
    assert late.legal is False
    assert "it is legal: --model stale-set" in late.stats["other_models"][0]
    lost = judge(one_by_one(("add", "a", None), ("read", None, [])))
    assert "other_models" not in lost.stats


def test_isolation_level_applies_only_to_transactions() -> None:
    assert make_model("multi-register", level="serializable").level == "serializable"
    with pytest.raises(ValueError, match="multi-register"):
        make_model("register", level="serializable")


def test_model_is_loaded_from_a_user_file(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(
        "from harness.checkers.linearizability.models import Illegal, Model\n"
        "class Light(Model):\n"
        "    init = 'off'\n"
        "    def step(self, state, op):\n"
        "        return {'off': 'on', 'on': 'off'}[state] if op.result == state else Illegal(f'it is {state}')\n"
    )
    model = make_model(f"{file}:Light")
    assert model.name == "Light"
    assert check(one_by_one(("press", None, "off"), ("press", None, "on")), model).legal is True
    assert check(one_by_one(("press", None, "off"), ("press", None, "off")), model).legal is False
    with pytest.raises(UserError, match="did you mean Light"):
        make_model(f"{file}:Ligt")


def test_every_bundled_workload_has_a_model() -> None:
    for workload in WORKLOADS.values():
        assert workload.name == "write-only" or make_model(workload.model, workload.init).functions
