"""What an agent would forget in a power cut, compared with what it has sent and what is chosen."""

from typing import Any

import pytest

from harness.paxos.oracles.recall import Step
from tests.harness.checkers.conftest import Trace, X, Y


def step(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None) -> Step:
    return kind, ballot, slot, value, extra


STARTED = step("started", extra={"role": "replica", "commit": 0})


def test_trial_restart_that_recovers_everything_reports_no_loss(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "told_vote", (1, 0), 3)
    trace(0, "told_snapshot", None, 2)
    steps = [step("started", extra={"commit": 2}), step("recovered", (1, 0), 2, None, [(3, (1, 0))])]
    assert not trace.oracles.recall.would_forget(0, steps)
    assert trace.rules == []


@pytest.mark.parametrize(
    "steps",
    [
        [STARTED],
        [step("recovered", (0, 2), 2, None, [(3, (1, 0))])],
        [step("recovered", (1, 0), 2, None, [])],
        [step("recovered", (1, 0), 2, None, [(3, (0, 2))])],
        [step("recovered_round", (0, 0))],
        [step("chosen", None, 3, Y)],
        [step("applied", None, 3, Y)],
    ],
    ids=["snapshot", "promise", "vote", "older vote", "round", "chosen", "applied"],
)
def test_trial_restart_that_misses_a_promise_or_vote_reports_a_loss(trace: Trace, steps: list[Step]) -> None:
    for acceptor in (0, 1, 2):
        trace.vote((1, 0), 3, X, acceptor)
    trace(0, "told_vote", (1, 0), 3)
    trace(0, "told_snapshot", None, 2)
    trace(1, "chosen", (1, 0), 3, X)
    before = trace.rules
    assert trace.oracles.recall.would_forget(0, steps)
    assert trace.rules == before


def test_recovering_more_than_was_sent_is_not_a_loss(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "told_vote", (1, 0), 3)
    trace(0, "told_snapshot", None, 2)
    assert not trace.oracles.recall.would_forget(1, [STARTED, step("recovered", None, 0, None, [])])


def test_vote_in_a_chosen_slot_need_not_be_recovered(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "told_vote", (1, 0), 3)
    assert not trace.oracles.recall.would_forget(0, [step("recovered", (1, 0), 3, None, [])])


def test_trial_restart_that_restores_a_different_state_reports_a_loss(trace: Trace) -> None:
    trace(1, "snapshot", None, 4, None, 77)
    assert trace.oracles.recall.would_forget(0, [step("restored", None, 4, None, 78)])
    assert not trace.oracles.recall.would_forget(0, [step("restored", None, 4, None, 77)])
