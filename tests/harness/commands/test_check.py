"""`torture check` with a model from a user's file."""

import gc
from pathlib import Path

import pytest
from click.testing import CliRunner

from harness.commands.cli import torture
from harness.errors import UserError

HISTORY = '{"client": 0, "op": "deposit", "value": 5, "start": 1, "end": 2}\n'
MODEL = """\
from harness.checkers.linearizability.models import Illegal, Model


class Bank(Model):
    init = 0

    def step(self, state, op):
        return Illegal("too much") if op.{value} > 4 else state
"""


def files(folder: Path, value: str) -> list[str]:
    (folder / "history.jsonl").write_text(HISTORY)
    (folder / "mine.py").write_text(MODEL.format(value=value))
    return [str(folder / "history.jsonl"), "--model", f"{folder / 'mine.py'}:Bank"]


def test_check_loads_a_model_from_a_users_file(tmp_path: Path) -> None:
    result = CliRunner().invoke(torture, ["check", *files(tmp_path, "value")], standalone_mode=False)
    assert result.return_value == 1
    assert "[0] client 0: deposit 5  from 1 to 2" in result.output
    assert gc.isenabled()


def test_error_in_a_users_model_is_reported_with_its_line(tmp_path: Path) -> None:
    with pytest.raises(UserError, match=r"mine\.py, line 8: AttributeError: 'Op' object has no attribute 'amount'"):
        CliRunner().invoke(
            torture, ["check", *files(tmp_path, "amount")], standalone_mode=False, catch_exceptions=False
        )
    assert gc.isenabled()
