"""Fixtures for tests of campaigns."""

import pytest


@pytest.fixture
def unwatched_source(monkeypatch):
    """Hashing the harness is much of the cost of a small campaign. test_pinning.py tests the watch."""
    monkeypatch.setattr("harness.failures.reproducing.pinning.own_code.OWN_PACKAGES", [])
