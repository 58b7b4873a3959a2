"""Repeats become rarer, up to a limit."""

from paxos_impl.timing.backoff import Backoff


def test_wait_doubles_from_the_shortest_to_the_longest():
    backoff = Backoff(10, 35)
    for wait_ns in (10, 20, 35, 35):
        backoff.note_attempt(100)
        assert [backoff.is_due(100 + ns) for ns in (-1, 0, wait_ns - 1, wait_ns)] == [True, False, False, True]


def test_answer_shortens_the_wait_and_reset_ends_it():
    backoff = Backoff(10, 35)
    backoff.note_attempt(0)
    backoff.note_attempt(0)
    backoff.shorten()
    assert not backoff.is_due(9)
    assert backoff.is_due(10)
    backoff.reset()
    backoff.shorten()
    assert backoff.is_due(0)
