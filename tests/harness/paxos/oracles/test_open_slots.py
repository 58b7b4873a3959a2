"""Slots in flight at a leader."""

from tests.harness.checkers.conftest import Trace, X, Y, Z


def test_exceeding_the_window_is_a_violation() -> None:
    trace = Trace(window=2)
    trace(0, "prepare", (1, 0), 1)
    for agent in range(3):
        trace(agent, "promised", (1, 0))
    trace(0, "leader", (1, 0), 3)
    for inherited in (1, 2):
        trace.propose((1, 0), inherited, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "chosen", (1, 0), 1, X)
    trace.propose((1, 0), 3, Y)
    assert trace.rules == []
    trace.propose((1, 0), 4, Z)
    assert trace.rules == ["proposal/window"]


def test_already_chosen_slot_is_not_in_flight() -> None:
    trace = Trace(window=1)
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(2, "chosen", None, 1, X)
    trace.lead((2, 2), 0, 1, 2)
    trace.propose((2, 2), 1, X)
    trace.propose((2, 2), 2, Y)
    assert trace.rules == []


def test_slot_covered_by_an_installed_snapshot_is_not_in_flight() -> None:
    """A leader that installs a snapshot knows the slots it covers as chosen, so they no longer count against its
    window."""
    trace = Trace(window=1)
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace(0, "installed", None, 1)
    trace.propose((1, 0), 2, Y)
    assert trace.rules == []
    trace.propose((1, 0), 3, Z)
    assert trace.rules == ["proposal/window"]


def test_slot_beyond_the_window_is_a_violation() -> None:
    """What was chosen behind an open slot makes no room: a leader once went a thousand slots ahead of one lost Accept."""
    trace = Trace(window=2)
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.propose((1, 0), 2, Y)
    trace.vote((1, 0), 2, Y, 0, 1)
    trace(0, "chosen", (1, 0), 2, Y)
    assert trace.rules == []
    trace.propose((1, 0), 3, Z)
    assert trace.rules == ["proposal/window"]
