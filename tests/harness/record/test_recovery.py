"""The time until the service is steady again, and which operations show that."""

import pytest

from harness.paxos.meters.latency import WEAK_READS
from harness.record.availability import READS, Attempt, weak_reads_in
from harness.record.rows import UNPLANNED, FaultEvent
from harness.record.service_level import service_level
from nemesis.plan import Plan

MS = 1_000_000


def load(*stops_ms, **fields):
    """A request every 5 ms, which takes 2 ms. One that is sent during a stop waits until its end."""
    attempts = []
    for sent in range(0, 4000, 5):
        ended = next((end for begin, end in stops_ms if begin <= sent < end), sent + 2)
        attempts.append(Attempt(sent * MS, sent * MS, ended * MS, True, **fields))
    return attempts


def level_of(attempts):
    return service_level(attempts, 5000 * MS, healed_ns=4000 * MS, starts_ns=[2500 * MS])


@pytest.mark.parametrize(
    ("stops_ms", "recovered_ms"),
    [
        pytest.param([(1001, 1300)], 1300, id="a reply was on its way"),
        pytest.param([(1001, 1060)], 1060, id="too short for an outage"),
        pytest.param([(1010, 1100), (1110, 1200), (1210, 1300)], 1300, id="stutter"),
        pytest.param([(1010, 1100), (1410, 1500), (1810, 1900)], 1900, id="slow stutter"),
        pytest.param([(1500, 1800)], 1800, id="late effect"),
        pytest.param([(1001, 1300), (1700, 1760)], 1300, id="a lesser stop follows"),
        pytest.param([(2490, 2900)], 1007, id="outage of the next fault"),
    ],
)
def test_recovery_after_the_start_of_a_fault(stops_ms, recovered_ms):
    recovery = level_of(load(*stops_ms)).recovery
    assert recovery.after_start_ns(1001 * MS, 3000 * MS) == (recovered_ms - 1001) * MS


def test_reply_that_was_on_its_way_is_no_recovery_if_all_later_requests_fail():
    attempts = [one._replace(ok=one.sent_ns <= 1000 * MS) for one in load()]
    assert level_of(attempts).recovery.after_ns(1001 * MS) is None


def test_weak_reads_are_served_but_end_no_outage():
    level = level_of([*load((1000, 1300)), *load(is_read=True, is_weak=True)])
    assert level.overall.outages == ((1000 * MS, 1300 * MS),)
    assert level.recovery.after_ns(1000 * MS) == 300 * MS
    assert (level.served, level.by_kind["reads"].share) == (1600, 1)


def test_load_of_weak_reads_is_measured_by_those_despite_the_final_reads():
    final_read = Attempt(4500 * MS, 4500 * MS, 4502 * MS, True)
    assert level_of([*load((1000, 1300), is_weak=True), final_read]).overall.outage_ns == 300 * MS


@pytest.mark.parametrize(
    ("declared", "weak"),
    [
        ({"must_converge": False}, set()),
        ({"must_converge": True}, READS),
        ({"must_converge": True, "queries": ["get", "peek"], "weak_reads": ["peek"]}, {"peek"}),
    ],
)
def test_workload_declares_its_weak_reads(declared, weak):
    assert weak_reads_in(None, [FaultEvent(0, "note", UNPLANNED, "workload", (), declared)]) == weak


def test_meters_of_the_gate_know_the_weak_reads_of_the_built_in_paxos():
    assert weak_reads_in(Plan(), []) == set(WEAK_READS)
