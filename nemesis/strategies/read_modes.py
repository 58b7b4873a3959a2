"""Choose a plan's read mode (through the log, or from the leader's state).

Also choose the clock faults that leases tolerate.
"""

from msgspec.structs import replace

from nemesis.draws import choice, stream
from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import CLOCK_DRIFT, Plan, Reads, playing

_RATES = (1 - CLOCK_DRIFT, 1.0, 1 + CLOCK_DRIFT)


def with_reads(plan: Plan, way: Reads) -> Plan:
    """Set the read mode to ``way``.

    With separate roles, all reads go through the log. With leases, the plan's clock faults are replaced by drift at the
    limits that leases allow.
    """
    if plan.cluster.deployment != "collapsed":
        return plan
    plan = replace(plan, cluster=replace(plan.cluster, reads=way))
    others = tuple(fault for fault in plan.faults if KINDS[fault.kind].device != "clock")
    has_clock_faults = len(others) < len(plan.faults)
    if way != "lease" or not has_clock_faults:
        return plan
    draw = stream(f"{plan.seed}/drift")
    rates = {name: choice(draw, _RATES) for name in playing(plan.cluster, "acceptor")}
    drifts = [
        Fault("clock_drift", f"agent:{name}", at_ns=0, duration_ns=UNTIL_THE_END, params={"rate": rate})
        for name, rate in rates.items()
        if rate != 1.0
    ]
    # The last fault stays last: that is where strategies put a permanent fault (`permanent_faults.py`).
    return replace(plan, faults=(*others[:-1], *drifts, *others[-1:]))
