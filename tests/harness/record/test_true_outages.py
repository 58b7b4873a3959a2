"""Generated plans stop the service for times that are known, and every view of the run must report those."""

import random
from typing import NamedTuple

import pytest

from harness.paxos.simulated_run import write_simulated_run
from harness.record.rows import RecordedRun
from harness.regression.measure import figures_of
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan, Timing, Workload
from reports.loading import load

MS = MILLISECOND
RATE = 200
INTERVAL_NS = SECOND // RATE
BEGIN_NS = 900 * MS
LOAD = Workload(clients=32, rate=RATE, mix={"write": 0.5, "read": 0.2, "local-read": 0.3})
TIMING = Timing(election_timeout_ns=300 * MS, client_retry_ns=200 * MS, operation_timeout_ns=2 * SECOND, adaptive=True)
SEEDS = [0, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(1, 20))]


def simulated(seed, faults, directory):
    duration_ns = faults[-1].at_ns + faults[-1].duration_ns + 150 * MS
    plan = Plan(seed=seed, duration_ns=duration_ns, workload=LOAD, timing=TIMING, faults=faults, final_power_cut=False)
    write_simulated_run(plan, directory)
    return load(directory)


def reported_outages(model):
    """Those after the first election. The JSON, the plots and the gate must agree."""
    results = model.results
    outages = [(one["begin_ns"], one["begin_ns"] + one["length_ns"]) for one in results.metrics["outages"]]
    assert list(model.availability.outages) == outages
    assert model.faults == results.faults
    record = RecordedRun(model.directory)
    gate = figures_of(model.typed_plan, record.history(), record.faults(), results.healed_ns)
    assert gate.outage_ns == results.metrics["outage_ns"]
    assert gate.recovery_ns == sum(max(one.first_ok_after_begin_ns, one.first_ok_after_heal_ns) for one in model.faults)
    return [(begin, end) for begin, end in outages if end > BEGIN_NS]


class Stop(NamedTuple):
    """Nothing was chosen between the first two times. A new leader may first complete slots whose clients are elsewhere."""

    last_chosen_ns: int
    next_chosen_ns: int
    next_new_slot_ns: int


def stop_at(model, fault):
    """From the nodes' traces, which the figures do not use."""
    first_chosen_ns = {}
    for item in model.protocol:
        if item.event.kind == "chosen" and any(command.f in LOAD.mix for command in item.event.value):
            first_chosen_ns.setdefault(item.event.slot, item.time_ns)
    settled_ns = fault.end_ns + 15 * MS  # a leader that stops too often is replaced when it resumes
    terms = [item.event for item in model.protocol if item.event.kind == "leader" and item.time_ns < settled_ns]
    later_ns = {slot: time_ns for slot, time_ns in first_chosen_ns.items() if time_ns > fault.begin_ns + INTERVAL_NS}
    return Stop(
        max(time_ns for time_ns in first_chosen_ns.values() if time_ns <= fault.begin_ns),
        min(later_ns.values()),
        min(time_ns for slot, time_ns in later_ns.items() if slot >= terms[-1].slot),
    )


def assert_one_true_outage_for_each_fault(model):
    strong = model.succeeded[model.succeeded["f"] != "local-read"]
    for (begin_ns, end_ns), fault in zip(reported_outages(model), model.faults, strict=True):
        stop = stop_at(model, fault)
        held_up = strong[strong["end_ns"] > fault.begin_ns + INTERVAL_NS]
        assert begin_ns == pytest.approx(max(stop.last_chosen_ns, held_up["intended_ns"].min()), abs=INTERVAL_NS)
        assert stop.next_chosen_ns - INTERVAL_NS <= end_ns <= stop.next_new_slot_ns + INTERVAL_NS
        assert end_ns == held_up["end_ns"].min()
    first = model.faults[0]
    assert first.first_ok_after_begin_ns == end_ns - first.begin_ns


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_lost_leader_is_an_outage_until_a_request_is_chosen_again(seed, tmp_path):
    draw = random.Random(seed)
    at_ns = BEGIN_NS + draw.randrange(100 * MS)
    fault = Fault(draw.choice(["kill", "pause", "power"]), "leader", at_ns=at_ns, duration_ns=800 * MS)
    assert_one_true_outage_for_each_fault(simulated(seed, (fault,), tmp_path))


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_frequent_short_pauses_of_the_leader_are_outages(seed, tmp_path):
    draw = random.Random(seed)
    stops = []
    begin_ns = BEGIN_NS
    for _ in range(draw.randint(3, 5)):
        end_ns = begin_ns + draw.randint(75, 90) * MS
        stops.append((begin_ns, end_ns))
        begin_ns = end_ns + draw.randint(20, 60) * MS
    faults = tuple(Fault("pause", "leader", at_ns=begin, duration_ns=end - begin) for begin, end in stops)
    assert_one_true_outage_for_each_fault(simulated(seed, faults, tmp_path))
