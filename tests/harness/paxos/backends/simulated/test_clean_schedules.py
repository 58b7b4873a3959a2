"""The protocol without planted bugs survives short schedules of the whole portfolio, in both deployments.

One in a hundred is run twice, and must give the same digest. The nightly part `paxos-special` runs many more such
schedules, under new seeds.
"""

import os
from collections import Counter
from typing import Any

import pytest

from harness.campaigns.tasks import Task, run_batch
from harness.runs.workers.pool import local_executor
from nemesis.plan import MILLISECOND, Workload
from nemesis.strategies.frame import Frame

BATCH = 25


def task(seed: int) -> Task:
    deployment: Any = ("collapsed", "classic")[seed % 2]
    frame = Frame(
        deployment=deployment,
        duration_ns=350 * MILLISECOND,
        settle_ns=1300 * MILLISECOND,
        workload=Workload(clients=3, rate=60.0, keys=2),
    )
    return Task("portfolio", seed, frame)


def survive(seeds: range) -> Counter[str]:
    """Run them on all cores; how many of each deployment there were. Fails with the first seeds that break something."""
    batches = [[task(seed) for seed in seeds[at : at + BATCH]] for at in range(0, len(seeds), BATCH)]
    again = [batch[:1] for batch in batches[::4]]
    with local_executor(os.cpu_count() or 1) as executor:
        rows = [row for batch in executor.map(run_batch, batches) for row in batch]
        repeated = [batch[0] for batch in executor.map(run_batch, again)]
    broken = [(row.seed, row.deployment, row.rule, row.sentence) for row in rows if row.rule]
    assert not broken, f"{len(broken)} of {len(rows)} break something; the first: {broken[:3]}"
    digests = {row.seed: row.digest for row in rows}
    assert all(digests[row.seed] == row.digest for row in repeated)
    assert sum(row.commands for row in rows) > 50 * len(rows)
    return Counter(row.deployment for row in rows)


def test_correct_paxos_passes_a_few_plans() -> None:
    assert survive(range(4)) == {"collapsed": 2, "classic": 2}


@pytest.mark.nightly
def test_correct_paxos_passes_six_hundred_plans() -> None:
    assert survive(range(1000, 1600)) == {"collapsed": 300, "classic": 300}
