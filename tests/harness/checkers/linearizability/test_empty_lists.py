"""A register may hold an empty list, which is also how some clients report a key without a value."""

import json

import pytest

import harness


@pytest.mark.parametrize("model", ["register", "cas-register"])
@pytest.mark.parametrize(
    ("written", "verdict"), [([], "PASS"), ([[]], "PASS"), (["a", []], "PASS"), ([[], "a"], "FAIL")]
)
def test_empty_list_is_read_legally_unless_another_value_was_written_last(tmp_path, model, written, verdict):
    steps = [("write", value, value) for value in written] + [("read", None, [])]
    lines = []
    for function, sent, returned in steps:
        for kind, value in (("invoke", sent), ("ok", returned)):
            lines.append(json.dumps({"process": 0, "type": kind, "f": function, "key": "k", "value": value}))
    file = tmp_path / "history.jsonl"
    file.write_text("\n".join(lines))
    assert harness.check(file, model=model).verdict == verdict
