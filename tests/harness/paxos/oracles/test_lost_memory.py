"""A node that has lost its promises must abstain, and no other node may."""

import pytest

from tests.harness.checkers.conftest import Trace, X


def lose(trace: Trace, agent: int) -> None:
    trace.incarnation[agent] = 1
    trace(agent, "memory_lost", extra="its disk is empty")
    trace(agent, "started", extra={"role": "replica", "commit": 0})


def test_node_that_abstains_after_losing_its_disk_causes_no_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    lose(trace, 1)
    trace.lead((2, 2), 0, 2)
    trace.propose((2, 2), 1, X)
    assert trace.rules == []


def test_promise_after_memory_loss_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    lose(trace, 1)
    trace(1, "promised", (2, 2))
    assert trace.rules == ["memory/takes-part"]


def test_vote_after_memory_loss_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 2)
    lose(trace, 1)
    trace.propose((1, 0), 1, X)
    trace(1, "accepted", (1, 0), 1, X)
    assert trace.rules == ["memory/takes-part"]


@pytest.mark.parametrize("kind", ["prepare", "told_pre_vote", "told_grant", "told_promise"])
def test_campaign_or_grant_after_memory_loss_is_a_violation(trace: Trace, kind: str) -> None:
    lose(trace, 1)
    trace(1, kind, (1, 1), 1)
    assert "memory/takes-part" in trace.rules


def test_abstaining_without_a_disk_fault_is_a_violation() -> None:
    trace = Trace(learners=(0, 1, 2))
    lose(trace, 1)
    assert trace.rules == ["memory/not-lost"]


def test_abstaining_after_a_disk_fault_passes() -> None:
    trace = Trace(learners=(0, 1, 2))
    trace(1, "disk_damaged")
    lose(trace, 1)
    assert trace.rules == []
