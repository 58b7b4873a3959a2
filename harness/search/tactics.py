"""The shrinking moves that the tactics of all backends share."""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.search.runner import Best, Move
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, Plan

FEW_FAULTS = 3
"""The shrinker aims for at most this many faults."""
SHORT_NS = 2 * MILLISECOND


def in_order(best: Best) -> list[int]:
    """Indexes of the faults that began, in the order in which they did."""
    begun = best.last.begun
    return sorted((i for i in range(len(best.plan.faults)) if i in begun), key=lambda i: begun[i].time_ns)


def with_fault(plan: Plan, index: int, fault: Fault) -> Plan:
    return replace(plan, faults=(*plan.faults[:index], fault, *plan.faults[index + 1 :]))


def without_one_fault(best: Best) -> Iterator[Move]:
    faults = best.plan.faults
    for index, fault in enumerate(faults):
        yield repr(fault), replace(best.plan, faults=faults[:index] + faults[index + 1 :])


def simpler_faults(best: Best) -> Iterator[Move]:
    """Yield plans in which one fault is simpler: named or fewer targets, a default parameter, or a shorter duration."""
    for index, fault in enumerate(best.plan.faults):
        hit = best.last.begun[index].targets if index in best.last.begun else ()
        for name, simpler in _simpler(fault, hit):
            yield f"{index} {name}", with_fault(best.plan, index, simpler)


def _simpler(fault: Fault, hit: tuple[str, ...]) -> Iterator[tuple[str, Fault]]:
    if fault.kind == VERIFY:
        return  # a shorter verification step could fail a correct system
    if hit and not fault.target.startswith("agent:"):
        yield "named", replace(fault, target="agent:" + ",".join(hit))
    if fault.target.startswith("agent:") and "," in fault.target:
        for name in fault.target.removeprefix("agent:").split(","):
            yield name, replace(fault, target=f"agent:{name}")
    for name in fault.params:
        if name not in ("shape", "limit", "name", "process"):
            yield name, replace(fault, params={key: value for key, value in fault.params.items() if key != name})
    for length_ns in (SHORT_NS, fault.duration_ns // 4, fault.duration_ns // 2):
        if SHORT_NS <= length_ns < fault.duration_ns:
            yield f"length {length_ns}", replace(fault, duration_ns=length_ns // MILLISECOND * MILLISECOND)
