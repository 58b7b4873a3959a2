"""The simulator slows down a node as the real backends do."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

import harness
from harness.record.rows import RecordedRun
from nemesis.plan import MILLISECOND, SECOND, Cluster, Disk, Fault, Limits, Plan, Workload

ONE_NODE = Plan(
    duration_ns=1500 * MILLISECOND,
    cluster=Cluster(nodes=1),
    workload=Workload(rate=100, mix={"write": 1}),
    disk=Disk(sync_blocks=True),
    final_power_cut=False,
)
STUTTER = Fault("stutter", "all", SECOND // 2, duration_ns=SECOND, params={"running": 0.2, "period_ns": SECOND // 10})


def successes_ms(plan, store):
    """The times of the successes after the first 500 ms, until the heal."""
    history = RecordedRun(harness.run(plan=plan, backend="simulator", store=store).directory).history()
    return [row.time_ns / MILLISECOND for row in history if row.type == "ok" and 510e6 < row.time_ns < 1500e6]


@pytest.mark.slow
def test_stuttering_node_answers_only_in_its_share_of_each_period(tmp_path):
    times_ms = successes_ms(replace(ONE_NODE, faults=(STUTTER,)), tmp_path)
    assert len(times_ms) > 50
    assert all(time_ms % 100 >= 80 or time_ms % 100 < 3 for time_ms in times_ms)  # a reply takes up to 2 ms


def test_stutter_does_not_end_a_pause(tmp_path):
    pause = Fault("pause", "all", at_ns=750 * MILLISECOND, duration_ns=400 * MILLISECOND)
    times_ms = successes_ms(replace(ONE_NODE, faults=(STUTTER, pause)), tmp_path)
    assert {int(time_ms > 750) + int(time_ms > 1150) for time_ms in times_ms} == {0, 2}


@pytest.mark.slow
def test_each_sync_of_a_checkpoint_is_delayed(tmp_path):
    slow = Fault("slow_sync", "all", at_ns=SECOND // 2, duration_ns=SECOND, params={"delay_ns": 30 * MILLISECOND})
    plan = replace(ONE_NODE, faults=(slow,), limits=Limits(snapshot_every=5, keep_slots=2))

    def longest_gap_ms(plan):
        return max(later - earlier for earlier, later in pairwise(successes_ms(plan, tmp_path)))

    assert longest_gap_ms(plan) > longest_gap_ms(replace(plan, limits=Limits(snapshot_every=0))) + 25
