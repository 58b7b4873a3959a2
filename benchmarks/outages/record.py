"""Simulates the fault episodes of `make torture`, and records them: `python record.py DIRECTORY SEED...`.

This file runs with the code of the measured revision, so it may only use names that version 0.6 has.
"""

import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.planning import real_time_tasks
from harness.record.store import write_plan, write_rows
from nemesis.plan import SECOND, Plan
from nemesis.strategies import torture
from paxos_impl.messages import AnyMessage, PreVote

DURATION_NS = 50 * SECOND
SETTLE_NS = 3 * SECOND
"""Outages that begin after the final heal do not count, so most of the usual 10 s would be wasted."""
ONLY_SIMULATED = ("told_", "sync_")
"""Real processes do not record the kinds of event that begin like this."""


def plan_of(seed: int) -> Plan:
    plan = real_time_tasks({"duration_ns": DURATION_NS})(seed).plan
    assert plan is not None
    plan = torture.with_episodes_only(plan)
    return replace(plan, disk=replace(plan.disk, sync_blocks=True), settle_ns=SETTLE_NS, final_power_cut=False)


def record(plan: Plan, directory: Path) -> None:
    """``directory`` appears only when it is complete."""
    simulation = Simulation(plan, record=True, oracles=False)

    def record_pre_votes(source: int, target: int, message: AnyMessage, arrivals: Sequence[int]) -> None:
        """No other messages bear on the causes of outages."""
        if type(message) is PreVote:
            simulation.observer.record_message(source, target, message, arrivals)

    simulation.cluster.network.on_message = record_pre_votes
    run = simulation.run()
    if run.violations:
        sys.exit(f"seed {plan.seed}: {run.violations[0].sentence}")
    assert run.recording is not None
    events = {
        incarnation: [row for row in rows if not row.kind.startswith(ONLY_SIMULATED)]
        for incarnation, rows in run.recording.events.items()
    }
    partial = directory.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)
    write_plan(partial, plan)
    write_rows(partial, run.recording.history, [*run.recording.faults, *run.unstarted], events)
    partial.rename(directory)


if __name__ == "__main__":
    for seed in sys.argv[2:]:
        record(plan_of(int(seed)), Path(sys.argv[1], seed))
