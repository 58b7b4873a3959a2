"""The figures of availability equal a computation that looks at each tick by itself."""

from collections import Counter
from random import Random

import pytest

from harness.record import availability as measures
from harness.record.availability import Attempt, availability, kind_of, quorum_availability, window_width_ns
from harness.record.outage_causes import LABELS
from harness.record.periods import merged, split, total_ns
from harness.record.rows import NO_NODE, UNPLANNED, FaultEvent, Operation
from harness.record.service_level import (
    ServiceLevel,
    attempts_in,
    due_and_served,
    service_level,
    side_loads_in,
    stored_causes,
)
from harness.record.unstarted import Unstarted
from nemesis.plan import MILLISECOND as MS
from nemesis.plan import Plan
from tests.harness.record.test_availability import TICK, ticks_in_outages


def ticks(periods):
    return {tick for begin, end in periods for tick in range(begin, end)}


def random_periods(random):
    begins = [random.randrange(30) for _ in range(random.randrange(5))]
    return [(begin, begin + random.randint(1, 8)) for begin in begins]


def is_canonical(periods):
    """Sorted, and neither empty nor touching."""
    edges = [edge for period in periods for edge in period]
    return edges == sorted(set(edges))


def test_periods_behave_like_sets_of_ticks():
    random = Random(0)
    for _ in range(300):
        periods, by = random_periods(random), random_periods(random)
        inside, outside = split(merged(periods), merged(by))
        assert (ticks(inside), ticks(outside)) == (ticks(periods) & ticks(by), ticks(periods) - ticks(by))
        assert all(map(is_canonical, (merged(periods), inside, outside)))
        assert total_ns(merged(periods)) == len(ticks(periods))


@pytest.mark.parametrize("seed", range(3))
def test_outages_share_and_windows_follow_from_the_operations(seed):
    random = Random(seed)
    for _ in range(25):
        dues = [random.randrange(random.choice((20, 120))) for _ in range(random.randrange(12))]
        operations = [(due, due + random.choice((0, 1, 1, 2, 3, 5, 6, 40)), random.random() < 0.7) for due in dues]
        until = random.choice([None, random.randrange(150), *dues[:2]])
        in_ns = [(due * TICK, ended * TICK, ok) for due, ended, ok in operations]
        found = availability(in_ns, 95 * TICK, 10 * TICK, None if until is None else until * TICK, 2 * TICK)

        fastest = min((ended - due for due, ended, ok in operations if ok), default=0)
        threshold = min(max(5 * fastest, 5), 50)
        assert (found.threshold_ns, found.shortest_stop_ns) == (threshold * TICK, 2 * TICK)
        out = ticks_in_outages(operations, until, threshold, 2)
        outages = [(begin // TICK, end // TICK) for begin, end in found.outages]
        assert ticks(outages) == out, (operations, until)
        assert found.longest_outage_ns == max((end - begin for begin, end in outages), default=0) * TICK
        last = max((ended for _, ended, _ in operations), default=0)
        measured = out | set(range(min(dues, default=0), last if until is None else min(last, until)))
        assert found.share == (pytest.approx(1 - len(out) / len(measured)) if measured else None)
        if measured:
            assert found.tried == tuple(any(tick // 10 == window for tick in measured) for window in range(10))
        with_success = {min(ended // 10, 9) for _, ended, ok in operations if ok}
        assert found.succeeded == tuple(window in with_success for window in range(10))


@pytest.mark.parametrize(("duration_ns", "windows"), [(0, 1), (10, 1), (11, 2), (20, 2)])
def test_windows_cover_the_run(duration_ns, windows):
    assert len(availability([], duration_ns, 10).tried) == windows


@pytest.mark.parametrize(("duration_ms", "width_ms"), [(0, 1), (120, 1), (121, 2), (241, 5), (601, 10), (12_001, 200)])
def test_window_is_the_smallest_round_width_that_gives_at_most_120(duration_ms, width_ms):
    assert window_width_ns(duration_ms * MS) == width_ms * MS


@pytest.mark.parametrize(("apart_ms", "outages"), [(1000, 2), (1001, 0)])
def test_two_short_stops_add_up_only_if_they_are_close(apart_ms, outages):
    operations = [(0, 0, True), (2000 * MS, 2060 * MS, True), ((2060 + apart_ms) * MS, (2120 + apart_ms) * MS, True)]
    assert len(availability(operations, 9000 * MS, 1000 * MS, None, 40 * MS).outages) == outages


def back_to_back(latencies_ms):
    operations = [(0, 0, True)]
    for latency_ms in latencies_ms:
        _, due_ns, _ = operations[-1]
        operations.append((due_ns, due_ns + latency_ms * MS, True))
    return operations


@pytest.mark.parametrize(
    ("latencies_ms", "shortest_ms"),
    [
        ([], 40),
        ([30, 10], 60),
        ([70, 10], 100),
        ([45] * 50 + [30] * 50 + [40] * 50, 60),
        ([45] * 50 + [30] * 49 + [40] * 50, 80),
        ([45] * 50 + [5] * 50 + [40] * 50, 40),
        ([45] * 50 + [4] * 50 + [40] * 50, 80),
    ],
)
def test_short_stop_must_be_twice_the_longest_of_the_calmest_stretch(latencies_ms, shortest_ms):
    assert availability(back_to_back(latencies_ms), MS, MS).shortest_stop_ns == shortest_ms * MS


def test_calmest_stretch_has_only_the_waits_for_successes_under_load():
    idle = [(0, 0, True), (500 * MS, 530 * MS, True), (600 * MS, 645 * MS, False), (900 * MS, 945 * MS, True)]
    assert availability(idle, MS, MS, until_ns=900 * MS).shortest_stop_ns == 60 * MS
    overlapping = [(0, 0, True), (0, 45 * MS, True), (MS, 26 * MS, True)]
    assert availability(overlapping, MS, MS).shortest_stop_ns == 50 * MS


@pytest.mark.parametrize(
    ("function", "value", "is_read"),
    [
        ("read", None, True),
        ("final-watch", None, True),
        ("write", [["r", "x", None]], False),
        ("append", [["r", "x", None]], False),
        ("txn", [["r", "x", None], ("r", "y", None)], True),
        ("txn", [["r", "x", None], ["w", "y", "r"]], False),
        ("txn", ["read"], False),
        ("txn", None, False),
    ],
)
def test_only_an_operation_that_changes_nothing_is_a_read(function, value, is_read):
    assert (kind_of(function, value) in measures.READS) == is_read


def note(kind="workload", index=UNPLANNED, **evidence):
    return FaultEvent(0, "note", index, kind, (), evidence)


def test_only_the_note_of_the_workload_declares_reads_and_side_loads():
    declared = {"queries": ["balance"], "weak_reads": ["peek"], "side_loads": {"lease": {}}}
    others = [note("heal", **declared), note("zone", **declared), note(index=0, **declared)]
    assert (measures.reads_in(others), measures.weak_reads_in(None, others)) == (measures.READS, set())
    assert side_loads_in(others) == {}
    notes = [*others, note(**declared)]
    assert measures.reads_in(notes) == {*measures.READS, "balance"}
    assert measures.weak_reads_in(Plan(), notes) == {"local-read", "peek"}
    assert side_loads_in(notes) == {"lease": {}}
    assert measures.weak_reads_in(None, [note(must_converge=True)]) == measures.READS
    assert measures.weak_reads_in(None, [note()]) == set()


def attempt(due_ms, ended_ms, ok=True, **fields):
    return Attempt(due_ms * MS, due_ms * MS, ended_ms * MS, ok, **fields)


@pytest.mark.parametrize(("healed_ms", "is_measured_by_writes"), [(None, True), (101, True), (100, False)])
def test_weak_reads_hide_no_outage_unless_they_are_the_whole_load(healed_ms, is_measured_by_writes):
    reads = [attempt(due_ms, due_ms + 1, is_read=True, is_weak=True) for due_ms in range(0, 3000, 20)]
    attempts = [*reads, attempt(100, 2000), attempt(2000, 2001)]
    measured = quorum_availability(attempts, 3000 * MS, healed_ms and healed_ms * MS)
    assert measured.outages == (((100 * MS, 2000 * MS),) if is_measured_by_writes else ())
    assert measured.period[0] == (100 * MS if is_measured_by_writes else 0)


def test_each_tick_of_an_outage_has_the_first_cause_that_covers_it():
    random = Random(0)
    for _ in range(60):
        overall, writes = (
            measures.summarized(merged(random_periods(random)), (0, 40), [], 40, 10, (5, 2), 0) for _ in range(2)
        )
        causes = {cause: merged(random_periods(random)) for cause in ("electing", "host")}
        without_majority = merged(random_periods(random))
        level = ServiceLevel(0, 0, 0, overall, {"writes": writes}, None, tuple(without_majority), causes)
        covered = {"no_majority": without_majority, **causes, "unknown": [(0, 40)]}
        cause_at = [next(cause for cause in LABELS if tick in ticks(covered.get(cause, ()))) for tick in range(40)]
        totals = Counter(cause_at[tick] for tick in ticks(overall.outages))

        figures = level.outage_figures(overall)
        assert figures["outage_causes_ns"] == {cause: totals[cause] for cause in LABELS}
        assert (figures["no_majority_outage_ns"], figures["host_outage_ns"]) == (totals["no_majority"], totals["host"])
        assert figures["avoidable_outage_ns"] == totals["electing"] + totals["unknown"]
        for outage, (begin, end) in zip(figures["outages"], overall.outages, strict=True):
            assert (outage["begin_ns"], outage["length_ns"]) == (begin, end - begin)
            assert [phase["cause"] for phase in outage["causes"] for _ in range(phase["length_ns"])] == cause_at[
                begin:end
            ]
        out = ticks(overall.outages) | ticks(writes.outages)
        assert ticks(level.all_outages()) == out
        stored = stored_causes(figures | {"availability_by_kind": {"writes": level.outage_figures(writes)}})
        assert {tick: cause for cause in stored for tick in ticks(stored[cause])} == {
            tick: cause_at[tick] for tick in out
        }


@pytest.mark.parametrize(("healed_ms", "started", "served"), [(None, 4, 3), (10, 3, 2), (9, 2, 1)])
def test_served_share_covers_the_operations_that_were_due_by_the_final_heal(healed_ms, started, served):
    attempts = [attempt(0, 1, is_read=True), attempt(5, 6, ok=False), attempt(10, 11), attempt(20, 21)]
    level = service_level(attempts, 30 * MS, healed_ms and healed_ms * MS, unstarted=1)
    assert level.served_share == served / (started + 1)
    assert list(level.rows()) == ["all", "reads", "writes"]
    assert list(service_level(attempts[1:], 30 * MS, None).rows()) == ["writes"]
    assert service_level([], 30 * MS, None).served_share is None


def test_outages_that_a_plug_in_has_found_replace_those_of_the_history():
    found = measures.summarized([(1, 2)], (0, 40), [], 40, 10, (5, 2), 1)
    level = service_level([attempt(0, 1, is_read=True)], 30 * MS, None, measured=found)
    assert (level.overall, level.by_kind) == (found, {"writes": found})


@pytest.mark.parametrize("with_nodes", [False, True])
def test_attempt_waits_from_its_due_time_until_its_completion_or_the_end(with_nodes):
    history = [
        Operation("invoke", 120, 1, 0, "read", "x", intended_ns=110),
        Operation("invoke", 130, 2, 0, "write", "x"),
        Operation("invoke", 140, 3, 0, "write", "x", intended_ns=145),
        Operation("invoke", 141, 4, 0, "write", "x"),
        Operation("ok", 150, 1, 0, "read", "x", node=2),
        Operation("fail", 160, 2, 0, "write", "x"),
        Operation("info", 170, 4, 0, "write", "x"),
    ]
    options = {"asked_node": lambda node: node} if with_nodes else {}
    assert attempts_in(history, 100, 200, weak_reads={"read"}, **options) == [
        Attempt(10, 20, 50, True, is_read=True, is_weak=True, node=2 if with_nodes else NO_NODE),
        Attempt(30, 30, 60, False),
        Attempt(40, 40, 100, False),
        Attempt(41, 41, 70, False),
    ]


def starting_cluster(first_success_ms):
    """An operation is due every 10 ms for 2 s, and takes 1 ms once the cluster has started."""
    times_ms = ((due_ms, max(due_ms + 1, first_success_ms)) for due_ms in range(0, 2000, 10))
    return [measures.Attempt(due_ms * 10**6, due_ms * 10**6, ended_ms * 10**6, True) for due_ms, ended_ms in times_ms]


@pytest.mark.parametrize(
    ("first_success_ms", "faults_ms", "outages_ms"),
    [
        pytest.param(500, [], [], id="no fault"),
        pytest.param(500, [900], [], id="a fault after the start"),
        pytest.param(500, [200, 900], [(200, 500)], id="a fault during the start"),
        pytest.param(2500, [], [(0, 2500)], id="no success before the final heal"),
    ],
)
def test_start_is_no_outage(first_success_ms, faults_ms, outages_ms):
    starts_ns = [ms * 10**6 for ms in faults_ms]
    level = service_level(starting_cluster(first_success_ms), 3 * 10**9, 2 * 10**9, starts_ns=starts_ns)
    for measured in (level.overall, level.by_kind["writes"]):
        assert [(begin // 10**6, end // 10**6) for begin, end in measured.outages] == outages_ms
        assert measured.longest_stop_ns == max(measured.longest_outage_ns, 10**6)


@pytest.mark.parametrize(("healed_ns", "due", "served"), [(None, 8, 4), (100, 6, 2), (99, 5, 1)])
def test_operations_count_if_they_were_due_by_the_final_heal(healed_ns, due, served):
    history = []
    # When each was due (0 if that is unknown), when it was sent, and its outcome.
    operations = [(10, 10, "ok"), (20, 20, "fail"), (100, 150, "ok"), (101, 160, "ok"), (0, 170, "ok")]
    for seq, (due_ns, sent_ns, outcome) in enumerate(operations):
        history.append(Operation("invoke", sent_ns, 0, seq, "write", "k", intended_ns=due_ns))
        history.append(Operation(outcome, sent_ns + 1, 0, seq, "write", "k"))
    unstarted = Unstarted()
    unstarted.add(50, 50, 3)
    assert due_and_served(history, unstarted.notes(0), healed_ns) == (due, served)
