"""The file of finished work: what was torn is cut off before more is added."""

from pathlib import Path

import pytest

from harness.record.state_file import append


@pytest.mark.parametrize(
    ("before", "after"),
    [(b"", b""), (b"1\n", b"1\n"), (b'1\n{"torn', b"1\n"), (b'{"torn', b"")],
    ids=["empty", "whole", "torn", "nothing whole"],
)
def test_appended_row_survives_a_torn_previous_row(tmp_path: Path, before: bytes, after: bytes) -> None:
    state = tmp_path / "state.jsonl"
    state.write_bytes(before)
    append(state, 2)
    append(state, 3)
    assert state.read_bytes() == after + b"2\n3\n"


def test_first_row_creates_the_file(tmp_path: Path) -> None:
    append(tmp_path / "state.jsonl", {"a": 1})
    assert (tmp_path / "state.jsonl").read_bytes() == b'{"a":1}\n'
