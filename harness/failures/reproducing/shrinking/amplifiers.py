"""Amplifiers: what shrinking adds to a plan so that it fails sooner, although the bug may not need it."""

from msgspec.structs import replace

from harness.failures.reproducing.shrinking.excerpt import is_throughout
from nemesis.faults import Fault
from nemesis.plan import Plan

SLOW_DISKS = "slow disks"
MORE_LOAD = "more load"


def added_amplifiers(plan: Plan, original: Plan) -> dict[str, Plan]:
    """The name of each amplifier that the original lacks -> the plan without that one."""
    added = {}
    if any(map(is_slow_disk, plan.faults)) and not any(map(is_slow_disk, original.faults)):
        added[SLOW_DISKS] = replace(plan, faults=tuple(fault for fault in plan.faults if not is_slow_disk(fault)))
    load, usual = plan.workload, original.workload
    if not plan.calls and (load.rate > usual.rate or load.clients > usual.clients):
        added[MORE_LOAD] = replace(plan, workload=replace(load, rate=usual.rate, clients=usual.clients))
    return added


def is_slow_disk(fault: Fault) -> bool:
    return fault.kind == "slow_sync" and is_throughout(fault)
