"""A verdict that depends on how a file is read is INCONCLUSIVE, and each choice that it offers settles it."""

import itertools

import pytest

from harness.foreign.histories.files import check_file
from harness.record.results import Verdict


def edn(tmp_path, events):
    lines = (
        f"{{:type :{type_}, :f :{f}, :value {value}, :process {process}, :time {time}, :index {index}}}\n"
        for index, (type_, f, value, process, time) in enumerate(events)
    )
    path = tmp_path / "history.edn"
    path.write_text("".join(lines))
    return path


def one_by_one(operations):
    for number, (f, value) in enumerate(operations):
        yield "invoke", f, value if f == "write" else "nil", 0, 20 * number
        yield "ok", f, value, 0, 20 * number + 10


def test_default_verdict_is_the_one_on_which_both_meanings_of_nil_agree(tmp_path):
    steps = [("write", 1), ("write", 2), ("read", 1), ("read", "nil")]
    seen = set()
    for operations in itertools.product(steps, repeat=3):
        path = edn(tmp_path, one_by_one(operations))
        verdicts = {check_file(path, nothing=meaning).verdict for meaning in ("strict", "unknown")}
        expected = verdicts.pop() if len(verdicts) == 1 else Verdict.INCONCLUSIVE
        assert check_file(path).verdict is expected, operations
        seen.add(expected)
    assert seen == {Verdict.PASS, Verdict.FAIL, Verdict.INCONCLUSIVE}


@pytest.mark.parametrize(
    ("read", "expected"),
    [
        pytest.param(1, Verdict.INCONCLUSIVE, id="legal only by index"),
        pytest.param(2, Verdict.INCONCLUSIVE, id="legal only by time"),
        pytest.param(3, Verdict.FAIL, id="illegal in both orders"),
    ],
)
def test_timestamps_that_contradict_the_indexes(tmp_path, read, expected):
    first_write = [("invoke", "write", 1, 0, 10), ("ok", "write", 1, 0, 20)]
    late_read = [("invoke", "read", "nil", 1, 50), ("ok", "read", read, 1, 60)]
    second_write = [("invoke", "write", 2, 2, 30), ("ok", "write", 2, 2, 40)]
    path = edn(tmp_path, first_write + late_read + second_write)
    assert check_file(path).verdict is expected
    chosen = {check_file(path, order=order).verdict for order in ("time", "index")}
    assert chosen == ({Verdict.FAIL} if expected is Verdict.FAIL else {Verdict.PASS, Verdict.FAIL})
