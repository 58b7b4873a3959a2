"""Outages and due operations, from the history."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.record.availability import MAX_WINDOWS, SERIES_GAP_NS, Attempt, availability, by_kind, window_width_ns
from harness.record.periods import merged, split
from harness.record.service_level import service_level
from harness.record.unstarted import MAX_BURSTS, Unstarted, count_unstarted

MS = 1_000_000
TICK = 20 * MS


def measure(operations_ms, until_ms=None):
    operations = [(due * MS, ended * MS, ok) for due, ended, ok in operations_ms]
    return availability(operations, 70_000 * MS, 1000 * MS, None if until_ms is None else until_ms * MS)


def outages_ms(operations_ms, until_ms=None):
    return [(begin // MS, end // MS) for begin, end in measure(operations_ms, until_ms).outages]


def steady(begin_ms, end_ms):
    return [(due, due + 2, True) for due in range(begin_ms, end_ms, 25)]


@pytest.mark.slow
@given(st.integers(50 * MS, 10**16))
def test_window_width_is_round_and_scales_with_the_run(duration):
    width = window_width_ns(duration)
    assert str(width).rstrip("0") in ("1", "2", "5")
    assert 48 <= -(-duration // width) <= MAX_WINDOWS


@pytest.mark.parametrize("begin", [10_000, 10_100, 10_975])
def test_outage_has_its_length_wherever_it_falls(begin):
    found = measure([*steady(0, begin), (begin, begin + 1600, True), *steady(begin + 1600, 20_000)])
    assert found.outages == ((begin * MS, (begin + 1600) * MS),)
    assert found.share == pytest.approx(1 - 1.6 / 20, abs=1e-3)


def test_idle_time_is_no_outage():
    assert measure([(0, 2, True), (5000, 5002, True)]).share == 1


def test_pauses_between_refused_requests_belong_to_the_outage():
    refused = [(due, due + 1, False) for due in (1000, 1500, 2000)]
    assert outages_ms([(0, 2, True), *refused, (2500, 2502, True)]) == [(1000, 2502)]


def test_gap_must_exceed_the_threshold():
    assert outages_ms([*steady(0, 1000), (1000, 1100, True)]) == []
    assert outages_ms([*steady(0, 1000), (1000, 1101, True)]) == [(1000, 1101)]


def test_short_stops_count_only_if_they_are_frequent():
    assert outages_ms([*steady(0, 2000), (2000, 2090, True), (2500, 2590, True)]) == [(2000, 2090), (2500, 2590)]
    assert outages_ms([*steady(0, 2000), (2000, 2090, True), (3500, 3590, True)]) == []


def test_usual_waits_are_no_short_stops_although_some_requests_are_fast():
    assert outages_ms([(due, due + (1 if due % 400 else 80), True) for due in range(0, 20_000, 100)]) == []


def test_commits_on_a_timer_are_no_short_stops():
    assert outages_ms([(due, due - due % 80 + 81, True) for due in range(3000)] * 3) == []


def test_refusals_of_a_follower_are_no_short_stops():
    assert outages_ms([(due, due + 1, due % 120 == 0) for due in range(0, 20_000, 60)]) == []


def test_usual_latency_of_a_slow_system_is_no_outage_but_a_long_wait_is():
    slow = [(due, due + 300, True) for due in range(0, 3000, 300)]
    assert outages_ms([*slow, (3000, 4600, True)]) == [(3000, 4600)]


def test_backlog_does_not_raise_the_threshold():
    queued = [(due, due + 900, True) for due in [*range(0, 1000, 25), *range(1500, 2000, 25)]]
    assert (1875, 2400) in outages_ms([(0, 2, True), *queued])


def test_outage_counts_in_full_if_it_began_before_the_final_heal():
    operations = [*steady(0, 1000), (1000, 3000, True), (4000, 9000, True)]
    assert outages_ms(operations, until_ms=2000) == [(1000, 3000)]
    assert measure(operations, until_ms=2000).share == pytest.approx(1 / 3)


def test_system_that_never_answers_is_never_available():
    assert measure([(10, 500, False), (400, 900, False)]).share == 0


def test_availability_is_none_without_operations():
    assert measure([]).share is None


def test_successful_reads_do_not_hide_an_outage_of_writes():
    reads = [Attempt(due * MS, due * MS, ended * MS, ok, is_read=True) for due, ended, ok in steady(0, 2000)]
    kinds = by_kind([*reads, Attempt(0, 0, MS, True), Attempt(500 * MS, 500 * MS, 2000 * MS, False)], 2000 * MS)
    assert kinds["reads"].outages == ()
    assert kinds["writes"].outages == ((500 * MS, 2000 * MS),)


def ticks_in_outages(operations, until, threshold, shortest):
    """Decide for each tick by itself. Tick t lies between the times t and t + 1."""
    successes = [ended for _, ended, ok in operations if ok]
    stops = set()
    for tick in range(200):
        before = max((time for time in successes if time <= tick), default=-1)
        after = min((time for time in successes if time > tick), default=1000)
        in_gap = [(due, ended) for due, ended, _ in operations if ended > before and due <= after]
        if not in_gap:
            continue
        first = max(before, min(due for due, _ in in_gap))
        last = min(after, max(ended for _, ended in in_gap))
        waited = max(last - max(due, first) for due, ended in in_gap if ended >= last)
        if (
            first <= tick < last
            and (last - first > threshold or waited > shortest)
            and (until is None or first < until)
        ):
            stops.add(tick)
    reach = SERIES_GAP_NS // TICK + 1
    series = [stops.intersection(range(*span)) for span in merged((tick, tick + reach) for tick in stops)]
    return {tick for ticks in series if len(ticks) > threshold for tick in ticks}


@pytest.mark.slow
@settings(derandomize=True, max_examples=200, deadline=None)
@given(
    st.lists(st.tuples(st.integers(0, 120), st.integers(0, 2) | st.integers(0, 70), st.booleans()), max_size=15),
    st.none() | st.integers(0, 150),
)
def test_outages_equal_a_brute_force_computation(drawn, until):
    operations = [(due, due + latency, ok) for due, latency, ok in drawn]
    in_ns = [(due * TICK, ended * TICK, ok) for due, ended, ok in operations]
    found = availability(in_ns, 200 * TICK, TICK, None if until is None else until * TICK)
    expected = ticks_in_outages(operations, until, found.threshold_ns // TICK, found.shortest_stop_ns // TICK)
    assert [tick for begin, end in found.outages for tick in range(begin // TICK, end // TICK)] == sorted(expected)
    under_load = {
        tick
        for tick in range(200 if until is None else until)
        if any(due <= tick for due, _, _ in operations) and any(tick < ended for _, ended, _ in operations)
    }
    measured = under_load | expected
    assert found.share == (pytest.approx(1 - len(expected) / len(measured)) if measured else None)


PERIODS = st.lists(st.tuples(st.integers(0, 40), st.integers(1, 9)).map(lambda pair: (pair[0], sum(pair))), max_size=6)


@pytest.mark.slow
@settings(derandomize=True)
@given(PERIODS, PERIODS)
def test_split_assigns_each_instant_to_one_side(periods, by):
    def ticks(some):
        return {tick for begin, end in some for tick in range(begin, end)}

    inside, outside = split(merged(periods), merged(by))
    assert ticks(inside) == ticks(periods) & ticks(by)
    assert ticks(outside) == ticks(periods) - ticks(by)


def test_operations_that_never_started_are_not_served():
    attempts = [Attempt(0, 0, MS, True), Attempt(MS, MS, 2 * MS, False), Attempt(9 * MS, 9 * MS, 10 * MS, True)]
    level = service_level(attempts, 10 * MS, healed_ns=5 * MS, unstarted=2)
    assert (level.due, level.served, level.served_share) == (4, 1, 0.25)


def test_unstarted_operations_count_only_until_the_final_heal():
    unstarted = Unstarted()
    for due_ms in [*range(100), *range(5000, 5100)]:
        unstarted.add(due_ms * MS, due_ms * MS, 1)
    counts = [count_unstarted(unstarted.notes(0), until_ms * MS) for until_ms in (-1, 2000, 5049, 6000)]
    assert counts == [0, 100, 149, 200]


def test_tally_of_unstarted_operations_is_bounded_and_keeps_its_total():
    unstarted = Unstarted()
    for second in range(3 * MAX_BURSTS):
        unstarted.add(second * 1000 * MS, second * 1000 * MS, 2)
    assert len(unstarted.bursts) == MAX_BURSTS
    assert count_unstarted(unstarted.notes(0), None) == 6 * MAX_BURSTS


@pytest.mark.parametrize(
    ("operations_ms", "longest_ms"),
    [
        pytest.param([(2000, 2030, True), (2100, 2110, True)], 30, id="too short for an outage"),
        pytest.param([(2000, 2300, True), (2400, 2600, True)], 300, id="the first of two outages"),
        pytest.param([(2000, 2001, False), (2030, 2035, True)], 5, id="a short pause after a refusal is none"),
        pytest.param([(2000, 2001, False), (2200, 2205, True)], 205, id="a long pause after a refusal"),
    ],
)
def test_longest_stop(operations_ms, longest_ms):
    assert measure(steady(0, 2000) + operations_ms).longest_stop_ns == longest_ms * MS


@pytest.mark.parametrize(("served_ms", "begin_ms"), [(999, 999), (1000, 0)])
def test_cluster_gets_time_to_start_only_if_it_serves_before_the_final_heal(served_ms, begin_ms):
    measured = availability([(0, served_ms * MS, True)], 2000 * MS, 100 * MS, until_ns=1000 * MS, first_fault_ns=None)
    assert measured.period[0] == begin_ms * MS
