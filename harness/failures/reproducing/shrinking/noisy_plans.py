"""The steps that shrink the plan of a ``Consensus`` system, whose links are noisy throughout.

Such a plan fails by the luck of single messages, so moving or tuning its faults only loses the failure. These steps
remove faults and end the run earlier. They never add or change one, so the plan stays within the system's fault model.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.reproducing.runner import Best, Move
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.failures.reproducing.shrinking.moves import sweep
from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import SECOND, Plan

SHORT_NS = 2 * SECOND
SEEDS = 3
"""Under so many seeds, a longer plan is tried at half its length."""
SHORTEST_VARIATION_NS = 6 * SECOND


def reduce_noisy_plan(best: Best) -> None:
    _end_at_failure(best)
    sweep(best, _without_groups)
    _end_at_failure(best)
    while best.plan.duration_ns > SHORT_NS and best.take_first(_halved(best.plan)) is not None:
        _end_at_failure(best)
    sweep(best, _without_one_fault)
    _end_at_failure(best)


def with_time_to_fail(variation: Plan) -> Plan:
    """A shrunk plan ends right after its lucky moment. Under another seed, the noise needs longer to produce one."""
    if not any(map(_is_noise, variation.faults)):
        return variation
    return replace(variation, duration_ns=max(variation.duration_ns, SHORTEST_VARIATION_NS))


def _end_at_failure(best: Best) -> None:
    best.take_first([FailedRun(best.plan, best.last).prefix()])


def _is_noise(fault: Fault) -> bool:
    return KINDS[fault.kind].device == "link" and fault.duration_ns == UNTIL_THE_END


def _without_groups(best: Best) -> Iterator[Move]:
    plan = best.plan
    yield "all", replace(plan, faults=())
    yield "all but the noise", replace(plan, faults=tuple(filter(_is_noise, plan.faults)))
    yield "the noise", replace(plan, faults=tuple(fault for fault in plan.faults if not _is_noise(fault)))
    for kind in dict.fromkeys(fault.kind for fault in reversed(plan.faults)):
        yield kind, replace(plan, faults=tuple(fault for fault in plan.faults if fault.kind != kind))


def _without_one_fault(best: Best) -> Iterator[Move]:
    """The latest goes first, because the run stays the same until then."""
    faults = best.plan.faults
    for index in reversed(range(len(faults))):
        yield repr(faults[index]), replace(best.plan, faults=faults[:index] + faults[index + 1 :])


def _halved(plan: Plan) -> Iterator[Plan]:
    duration_ns = plan.duration_ns // 2
    faults = tuple(fault for fault in plan.faults if (fault.at_ns or 0) < duration_ns)
    for step in range(SEEDS):
        yield replace(plan, seed=plan.seed + step, duration_ns=duration_ns, faults=faults)
