"""After the last power cut every node is asked for all that was acknowledged, and that may take a while."""

from types import SimpleNamespace
from typing import Any

import pytest

from harness.runs.read_back import ReadBack
from nemesis.plan import Plan


@pytest.mark.parametrize(("answers", "whole"), [([5, 9, 12], True), ([5, 9, 9], False), ([0], False)])
def test_final_reads_continue_while_answers_arrive(answers: list[int], whole: bool) -> None:
    """``answers``: how many there are after each stretch of waiting; the last of three is the end of the queue."""
    waited: list[int] = []
    totals = [0, *answers]

    def wait(done: Any, bound_ns: int) -> tuple[bool, dict]:
        waited.append(bound_ns)
        return len(waited) == 3 and whole, {}

    run = SimpleNamespace(plan=Plan(settle_ns=7), wait_for_recovery=wait)
    clients = SimpleNamespace(final_reads=lambda: {"n1": "answered" if whole else "answers"})
    backend = SimpleNamespace(clients=clients, client_totals=lambda: {"ok": totals[len(waited)]})
    reads = ReadBack(run, backend)
    assert reads._await_answers() == {}
    assert reads._all_answered() is whole
    assert waited == [7] * len(answers)


@pytest.mark.parametrize(
    ("up", "ends_early", "waits"), [(False, True, False), (True, True, True), (False, False, True)]
)
def test_final_reads_do_not_wait_for_a_node_that_has_exited(up: bool, ends_early: bool, waits: bool) -> None:
    waited: list[bool] = []

    def wait(done: Any, bound_ns: int) -> tuple[bool, dict]:
        waited.append(not done())
        return done(), {}

    run = SimpleNamespace(plan=Plan(), wait_for_recovery=wait, ends_early=ends_early, names=("n1", "n2"))
    run.scheduler = SimpleNamespace(nodes=SimpleNamespace(returning=set()))
    backend = SimpleNamespace(
        agents=lambda: [SimpleNamespace(name="n1", up=True), SimpleNamespace(name="n2", up=up)],
        clients=SimpleNamespace(final_reads=lambda: {"n1": "answered", "n2": "no connection"}),
        client_totals=lambda: {"ok": 1},
    )
    reads = ReadBack(run, backend)
    assert reads._await_answers() == {}
    assert reads._all_answered() is False
    assert waited == [waits]
