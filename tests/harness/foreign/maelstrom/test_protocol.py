"""Violations of the Maelstrom protocol, and near misses."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.checkers.calls import Call
from harness.foreign.maelstrom.protocol import check
from harness.record.rows import FaultEvent


def asked(f: str, kind: Any, error: str | None = None) -> Call:
    return Call(0, 0, 0, f, "", None, 1, 1, kind, 2, error=error)


def judge(directory: Path, calls: list[Call], *notes: FaultEvent) -> list[str]:
    run = SimpleNamespace(directory=directory)
    case: Any = SimpleNamespace(calls=calls, faults=list(notes), run=run, problems={"history": []}, ended_ns=3)
    case.notes = lambda kind: [row for row in notes if row.kind == kind]
    return [violation.rule for violation in check(case).violations]


def mistake(kind: str) -> FaultEvent:
    return FaultEvent(1, "note", -1, "mistake", ("n0",), {"kind": kind, "text": "told"})


@pytest.mark.parametrize(
    ("calls", "notes", "rules"),
    [
        ([asked("echo", "ok")], [], []),
        ([asked("read", "ok"), asked("cas", "fail")], [], []),  # once is no proof
        ([asked("read", "ok"), *[asked("cas", "fail")] * 10], [], ["protocol/never-succeeded"]),
        ([asked("generate", "info", "timeout")], [], ["protocol/never-succeeded"]),  # but here nothing works
        ([asked("echo", "ok")], [mistake("print")], ["protocol/no-message"]),
        ([asked("echo", "ok")], [mistake("value")], []),  # it is told, and forgiven
        ([asked("echo", "ok"), asked("echo", "info", "BadAnswer: no echo")], [], ["protocol/wrong-answer"]),
    ],
)
def test_protocol_violations_are_reported(
    calls: list[Call], notes: list[FaultEvent], rules: list[str], tmp_path: Path
) -> None:
    assert judge(tmp_path, calls, *notes) == rules


def test_violation_quotes_the_error_that_a_node_printed(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "n1.1.log").write_text("    1.000 Traceback …\n    1.000 KeyError: 'x'\n    2.000 bye\n")
    run = SimpleNamespace(directory=tmp_path)
    calls = [asked("echo", "info", "timeout")]
    case: Any = SimpleNamespace(calls=calls, faults=[], run=run, problems={"history": []}, ended_ns=3)
    case.notes = lambda kind: []
    assert check(case).violations[0].sentence.endswith("n1 printed: KeyError: 'x'")
