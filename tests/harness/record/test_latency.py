"""The percentiles of latency cover every operation that was due, and count from when it was due."""

from random import Random
from types import SimpleNamespace

import numpy as np
import pytest

from harness.checkers import verdict
from harness.checkers.latencies import due_latencies_ns
from harness.record import latency
from harness.record.availability import availability
from harness.record.quantiles import quantile, quantiles
from harness.record.rows import FaultEvent
from harness.record.unstarted import BURST_GAP_NS, Unstarted, count_unstarted, unstarted_times_ns
from reports.statistics import nearest_rank, windowed_counts, windowed_quantiles

PER_MILLE = {"p50": 500, "p90": 900, "p99": 990, "p99.9": 999, "max": 1000}
TIMEOUT_NS = 100


def smallest_that_covers(values, per_mille):
    return next(value for count, value in enumerate(sorted(values), 1) if count * 1000 >= per_mille * len(values))


@pytest.mark.parametrize("count", [1, 2, 3, 10, 11, 100, 101, 1000, 1001])
def test_percentile_is_the_smallest_value_that_covers_its_share(count):
    values = Random(count).sample(range(10 * count), count)
    expected = {name: smallest_that_covers(values, per_mille) for name, per_mille in PER_MILLE.items()}
    assert quantiles(values) == expected
    for per_mille in (0, 70, *PER_MILLE.values()):
        at = per_mille / 1000
        [[plotted]] = windowed_quantiles(np.zeros(count, np.int64), np.array(values), 10, 10, (at,))
        found = {quantile([*values, float("nan")], at), nearest_rank(np.array(values), at), plotted}
        assert found == {smallest_that_covers(values, per_mille)}


def test_no_values_have_no_percentiles():
    assert quantiles([]) == {}
    with pytest.raises(ValueError, match="at least one value"):
        quantile([float("nan")], 0.5)


def test_percentage_is_refused_as_a_share():
    with pytest.raises(ValueError, match="from 0 to 1"):
        quantile([1, 2], 99)


@pytest.mark.parametrize(("duration_ns", "windows"), [(0, 1), (10, 1), (11, 2), (29, 3), (30, 3), (31, 4)])
def test_each_value_belongs_to_one_window_and_a_late_one_to_the_last(duration_ns, windows):
    times_ns = Random(0).sample(range(-5, 50), 20)
    inside = [[one for one in times_ns if min(max(one // 10, 0), windows - 1) == window] for window in range(windows)]
    times = np.array(times_ns)
    assert windowed_counts(times, duration_ns, 10).tolist() == list(map(len, inside))
    extremes = windowed_quantiles(times, times.astype(float), duration_ns, 10, (0, 1))
    assert extremes.tolist() == [list(map(min, inside)), list(map(max, inside))]


def test_window_without_values_has_no_quantile():
    nothing = np.array([], dtype=np.int64)
    assert np.isnan(windowed_quantiles(nothing, nothing.astype(float), 20, 10, (0.5,))).tolist() == [[True, True]]


def call(outcome, due_ns, returned_ns, seq=0):
    return SimpleNamespace(type=outcome, intended_ns=due_ns, ret_ns=returned_ns, process=1, seq=seq)


def notes_of(*bursts):
    unstarted = Unstarted()
    for burst in bursts:
        unstarted.add(*burst)
    return unstarted.notes(0)


def test_percentiles_leave_out_only_early_refusals():
    calls = [
        call("ok", 10, 13),
        call("ok", 20, 19),
        call("fail", 30, 30 + TIMEOUT_NS - 1),
        call("fail", 40, 40 + TIMEOUT_NS),
        call("info", 50, None, seq=1),
        call("info", 60, None, seq=2),
    ]
    rows = [("info", 1, 57), ("invoke", 2, 60), ("fail", 2, 61), ("ok", 2, 62)]
    case = SimpleNamespace(
        plan=SimpleNamespace(timing=SimpleNamespace(operation_timeout_ns=TIMEOUT_NS)),
        calls=calls,
        operations=[SimpleNamespace(type=kind, process=1, seq=seq, time_ns=time_ns) for kind, seq, time_ns in rows],
        faults=[FaultEvent(0, "begin", 0, "kill", (), {}), *notes_of((100, 400, 4))],
        healed_ns=250,
        ended_ns=1000,
    )
    never_started = [TIMEOUT_NS, TIMEOUT_NS]
    assert sorted(latency_ns for _, latency_ns in due_latencies_ns(case)) == sorted(
        [3, 0, TIMEOUT_NS, 7, 940, *never_started]
    )


def test_metrics_count_what_has_returned_and_the_faults_that_took_effect():
    calls = [call("ok", 10, 13), call("ok", 15, 20), call("fail", 11, 18), call("info", 12, None)]
    recoveries = [(True, 4), (True, None), (False, 99), (False, None)]
    faults = [SimpleNamespace(landed=landed, first_ok_after_heal_ns=after_ns) for landed, after_ns in recoveries]
    measured = availability([(10**9, 3 * 10**9, True)], 4 * 10**9, 10**9)
    metrics = verdict.metrics(calls, faults, 10, 20, measured)
    assert metrics["latency_ns"] == {"ok": quantiles([3, 5]), "fail": quantiles([7])}
    assert metrics["throughput_per_s"] == 1e9 / 10
    assert (metrics["recovery_ns"], metrics["never_recovered"]) == (quantiles([4]), 1)
    assert metrics["outages"] == [{"begin_ns": 10**9, "length_ns": 2 * 10**9}]
    assert verdict.metrics(calls, faults, 20, 20, measured)["throughput_per_s"] == 0


def test_unstarted_operations_are_spread_evenly_until_the_final_heal():
    late_ns = 2 * BURST_GAP_NS
    notes = notes_of((late_ns, late_ns, 1), (10, 40, 4))
    assert unstarted_times_ns(notes) == [late_ns, 10, 20, 30, 40]
    assert latency.unstarted_due_ns(notes, None) == [10, 20, 30, 40, late_ns]
    counts = {until_ns: count_unstarted(notes, until_ns) for until_ns in (0, 10, 25, 40, late_ns - 1, late_ns)}
    assert counts == {0: 0, 10: 0, 25: 2, 40: 4, late_ns - 1: 4, late_ns: 5}
    assert latency.unstarted_due_ns(notes, 25) == [10, 20]


def test_even_sample_stands_for_too_many_unstarted_operations(monkeypatch):
    monkeypatch.setattr(latency, "MAX_UNSTARTED", 4)
    assert latency.unstarted_due_ns(notes_of((0, 8, 9)), None) == [0, 3, 6]


@pytest.mark.parametrize(
    ("second", "bursts"),
    [
        ((10, 15, 2), [(10, 20, 5)]),
        ((20 + BURST_GAP_NS, 30 + BURST_GAP_NS, 2), [(10, 30 + BURST_GAP_NS, 5)]),
        ((21 + BURST_GAP_NS, 30 + BURST_GAP_NS, 2), [(10, 20, 3), (21 + BURST_GAP_NS, 30 + BURST_GAP_NS, 2)]),
    ],
)
def test_close_bursts_are_joined(second, bursts):
    (note,) = notes_of((10, 20, 3), second)
    assert note.evidence["bursts"] == bursts
    assert notes_of() == []
