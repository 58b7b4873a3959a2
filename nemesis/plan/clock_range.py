"""Check that a plan's clock jumps, which add up while they overlap, leave each clock at a time that it can show."""

import math
from collections.abc import Iterator, Mapping

from harness.system_kind import kind_for
from nemesis.faults import Fault, fault_params
from nemesis.faults.clock_dates import date_ns
from nemesis.faults.clock_jump import FARTHEST_NS
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan.data import Plan, members

_YEAR_2262_NS = 9_214_646_400 * 10**9
"""A clock of 64-bit nanoseconds overflows in April of that year."""
BACK, AHEAD = -1, 1


def clock_problems(plan: Plan) -> Iterator[str]:
    """The plan must be valid in all other respects."""
    jumps = {index: fault for index, fault in enumerate(plan.faults) if fault.kind == "clock_jump"}
    if not jumps:
        return
    for direction, room_ns, beyond in kind_for(plan).clock_limits(plan):
        if _first_too_far(jumps, direction, room_ns) is None:
            continue  # not even a node that every jump hits
        for node, _ in members(plan.cluster):
            on_node = {index: fault for index, fault in jumps.items() if _may_hit(fault, node)}
            index = _first_too_far(on_node, direction, room_ns)
            if index is not None:
                yield f"faults[{index}].params.offset_ns: this jump, plus any that may overlap it, sets a clock {beyond}"
                break


type Limit = tuple[int, int, str]
"""A direction, how far a clock can move in it, and the end of the error message."""


def limits_without_date() -> list[Limit]:
    return [(direction, FARTHEST_NS, "wrong by over 200 years; use a smaller offset") for direction in (BACK, AHEAD)]


def limits_of_dates(plan: Plan) -> list[Limit]:
    start_ns = date_ns(plan.virtual.start_date)
    advice = f"use a smaller offset, or another virtual.start_date than {plan.virtual.start_date}"
    return [
        (BACK, start_ns, f"to before 1970, which Linux does not allow; {advice}"),
        (AHEAD, _YEAR_2262_NS - start_ns, f"to after 2261, where it overflows; {advice}"),
    ]


def _may_hit(fault: Fault, node: str) -> bool:
    kind, _, names = fault.target.partition(":")
    return kind != "agent" or "@" in names or node in names.split(",")


def _first_too_far(jumps: Mapping[int, Fault], direction: int, room_ns: int) -> int | None:
    """The index of the jump at which the active ones in that direction exceed ``room_ns``."""
    changes: list[tuple[float, int, int]] = []
    for index, fault in jumps.items():
        distance_ns = max(0, direction * int(fault_params(fault)["offset_ns"]))
        begin_ns, end_ns = _period_ns(fault)
        changes += [(begin_ns, distance_ns, index), (end_ns, -distance_ns, index)]
    total_ns = 0
    for _, change_ns, index in sorted(changes):
        total_ns += change_ns
        if total_ns > room_ns:
            return index
    return None


def _period_ns(fault: Fault) -> tuple[float, float]:
    """The period in which the fault may be active."""
    if fault.at_ns is None:
        return 0, math.inf
    if fault.duration_ns == UNTIL_THE_END:
        return fault.at_ns, math.inf
    return fault.at_ns, fault.at_ns + fault.duration_ns
