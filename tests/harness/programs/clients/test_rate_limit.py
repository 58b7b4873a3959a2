"""The limit on the rate of submitted values."""

from harness.programs.clients.rate_limit import RateLimit


def test_load_without_a_limit_does_not_read_the_clock(monkeypatch):
    """A read takes virtual time, so stored plans would replay with another digest."""
    monkeypatch.setattr("harness.programs.clients.rate_limit.time", None)
    assert RateLimit().admits(3)
