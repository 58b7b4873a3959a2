"""After the last power cut every node is asked for all that was acknowledged, and that may take a while."""

from types import SimpleNamespace
from typing import Any

import pytest

from harness.runs.black_box import BlackBoxProcedure
from nemesis.plan import Plan


@pytest.mark.parametrize(("answers", "whole"), [([5, 9, 12], True), ([5, 9, 9], False), ([0], False)])
def test_final_reads_continue_while_answers_arrive(answers: list[int], whole: bool) -> None:
    """``answers``: how many there are after each stretch of waiting; the last of three is the end of the queue."""
    run = BlackBoxProcedure.__new__(BlackBoxProcedure)
    waited: list[int] = []
    totals = [0, *answers]

    def wait(done: Any, bound_ns: int) -> tuple[bool, dict]:
        waited.append(bound_ns)
        return len(waited) == 3 and whole, {}

    run._run = SimpleNamespace(plan=Plan(settle_ns=7), wait_for_recovery=wait)
    run._backend = SimpleNamespace(client_totals=lambda: {"ok": totals[len(waited)]})
    assert run._until_all_answered() == (whole, {})
    assert waited == [7] * len(answers)
