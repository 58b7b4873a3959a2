"""Choose a plan's read mode (through the log, or from the leader's state), and the clock faults that leases tolerate."""

from __future__ import annotations

import msgspec

from nemesis.draws import choice, stream
from nemesis.faults import KINDS, Fault
from nemesis.plan import CLOCK_DRIFT, Plan, Reads, playing

_RATES = (1 - CLOCK_DRIFT, 1.0, 1 + CLOCK_DRIFT)


def with_reads(plan: Plan, way: Reads) -> Plan:
    """The same plan with reads that go this way. In the classic deployment they all go through the log. With leases no
    clock breaks its bound; if the plan had faults of clocks, some run as slow or as fast as it allows."""
    if plan.cluster.deployment != "collapsed":
        return plan
    plan = msgspec.structs.replace(plan, cluster=msgspec.structs.replace(plan.cluster, reads=way))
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
    return msgspec.structs.replace(plan, faults=(*others[:-1], *drifts, *others[-1:]))
