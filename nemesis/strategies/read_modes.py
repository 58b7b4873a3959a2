"""Choose a plan's read mode (through the log, or from the leader's state),
and the clock faults that leases tolerate."""

from msgspec.structs import replace

from nemesis.draws import choice, stream
from nemesis.faults import KINDS, Fault
from nemesis.plan import CLOCK_DRIFT, Plan, Reads, playing

_RATES = (1 - CLOCK_DRIFT, 1.0, 1 + CLOCK_DRIFT)


def with_reads(plan: Plan, way: Reads) -> Plan:
    """Set the read mode to ``way``. With separate roles, all reads go through the log. With leases, the plan's clock
    faults are replaced by drift at the limits that leases allow."""
    if plan.cluster.deployment != "collapsed":
        return plan
    plan = replace(plan, cluster=replace(plan.cluster, reads=way))
    others = tuple(fault for fault in plan.faults if KINDS[fault.kind].device != "clock")
    if way != "lease" or len(others) == len(plan.faults):
        return plan
    draw = stream(f"{plan.seed}/drift")
    rates = {name: choice(draw, _RATES) for name in playing(plan.cluster, "acceptor")}
    drifts = [
        Fault("clock_drift", f"agent:{name}", at_ns=0, duration_ns=-1, params={"rate": rate})
        for name, rate in rates.items()
        if rate != 1.0
    ]
    return replace(plan, faults=(*others[:-1], *drifts, *others[-1:]))
