"""Measures one run of the built-in Paxos for a stored baseline, in this process."""

from harness.host.time_limit import Hang, time_limit
from harness.paxos.gate.figures import figures_from
from harness.paxos.meters.simulated import observe
from harness.record.figures import NOTHING
from harness.regression.measure import HANG_S, Measured
from nemesis.plan import Plan


def measure_simulated(plan: Plan) -> Measured:
    try:
        with time_limit(HANG_S):
            run, observed = observe(plan)
    except Hang:
        return Measured(NOTHING, "harness/hang", f"the schedule did not end within {HANG_S:g} s of running time")
    figures = figures_from(plan, observed)
    if not run.violations:
        return Measured(figures, "", "")
    first = run.violations[0]
    return Measured(figures, first.rule, first.sentence)
