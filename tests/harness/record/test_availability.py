"""Availability in windows of time."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.record.availability import MAX_WINDOWS, availability, window_width_ns

MS = 1_000_000


@given(st.integers(50 * MS, 10**16))
def test_window_width_is_round_and_scales_with_the_run(duration: int) -> None:
    width = window_width_ns(duration)
    assert str(width).rstrip("0") in ("1", "2", "5")
    assert 48 <= -(-duration // width) <= MAX_WINDOWS


def test_very_short_run_has_millisecond_windows() -> None:
    assert window_width_ns(1) == MS


def test_outage_is_a_window_with_waiting_operations_and_no_success() -> None:
    found = availability([(1 * MS, 2 * MS, True), (12 * MS, 35 * MS, True), (41 * MS, 42 * MS, True)], 50 * MS, 10 * MS)
    assert found.tried == (True, True, True, True, True)
    assert found.succeeded == (True, False, False, True, True)
    assert found.outages == ((10 * MS, 30 * MS),)
    assert found.longest_outage_ns == 20 * MS
    assert found.share == pytest.approx(3 / 5)


def test_separate_outages_are_counted_apart_and_the_last_ends_with_the_run() -> None:
    found = availability([(1 * MS, 25 * MS, True), (31 * MS, 48 * MS, False)], 48 * MS, 10 * MS)
    assert found.outages == ((0, 20 * MS), (30 * MS, 40 * MS))
    never = availability([(1 * MS, 48 * MS, False), (45 * MS, 48 * MS, False)], 48 * MS, 10 * MS)
    assert never.outages == ((0, 48 * MS),)
    assert never.share == 0.0


def test_idle_windows_and_windows_after_the_load_are_not_outages() -> None:
    found = availability(
        [(1 * MS, 2 * MS, True), (31 * MS, 33 * MS, True), (32 * MS, 95 * MS, False)], 100 * MS, 10 * MS
    )
    assert found.outages == ()
    assert found.share == 1.0


def test_availability_excludes_windows_after_the_final_heal() -> None:
    found = availability([(1 * MS, 2 * MS, True), (55 * MS, 95 * MS, False)], 100 * MS, 10 * MS, until_ns=30 * MS)
    assert found.outages == ()
    assert found.share == 1.0


def test_availability_is_none_without_operations() -> None:
    found = availability([], 10 * MS, MS)
    assert found.share is None
    assert found.outages == ()
