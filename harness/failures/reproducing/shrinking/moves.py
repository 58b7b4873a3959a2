"""Shrinking moves that know nothing about the system: fewer faults, and simpler ones."""

import itertools
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from harness.failures.reproducing.runner import Best, Move, Moves
from harness.failures.reproducing.shrinking.delta_debugging import USUAL_FAULTS, Removal, removals
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, Plan

FEW_FAULTS = 3
"""The shrinker aims for at most this many faults."""
SEEDS = 3
"""Seeds tried per candidate, for bugs that depend on timing."""
FAILURE_RATE = 0.7
"""How often a plan is assumed to fail if it keeps all necessary faults. Leaving out others shifts the timing."""
CERTAINTY = 0.9
"""A fault stays once it is necessary with this probability."""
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


def sweep(best: Best, moves: Moves) -> bool:
    """Try every move once. After one succeeds, the rest are generated again from the smaller plan."""
    failed: set[str] = set()
    helped = False
    while True:
        names: list[str] = []
        taken = best.take_first(_untried(moves(best), failed, names))
        if taken is None:
            return helped
        failed.update(names[:taken])
        helped = True


def _untried(moves: Iterable[Move], failed: set[str], offered: list[str]) -> Iterator[Plan]:
    """Yield the plan of each move that has not failed before, and append its name to ``offered``."""
    for name, candidate in moves:
        if name not in failed and name not in offered:
            offered.append(name)
            yield candidate


def drop_early_faults(best: Best) -> None:
    """Try to keep only the latest few faults, or else the later half, three quarters or seven eighths."""
    if _keep_latest(best, range(FEW_FAULTS + 1), several_seeds=False):
        return
    while (count := len(best.plan.faults)) > FEW_FAULTS:
        if not _keep_latest(best, sorted({count // 2, count - count // 4, count - count // 8}), several_seeds=True):
            return


def _keep_latest(best: Best, counts: Iterable[int], *, several_seeds: bool) -> bool:
    latest = in_order(best)
    subsets = (sorted(latest[max(0, len(latest) - keep) :]) for keep in counts if keep < len(best.plan.faults))
    return _take_subset(best, subsets, several_seeds)


def leave_out_faults(best: Best, replays: int) -> None:
    """Leave out the groups of faults that ``delta_debugging.py`` chooses, for at most this many replays."""
    last_replay = best.replays + replays
    count = len(best.plan.faults)
    beliefs = dict.fromkeys(range(count), min(0.5, USUAL_FAULTS / max(count, 1)))
    while len(beliefs) > 1:
        offered = list(itertools.islice(removals(beliefs, FAILURE_RATE, CERTAINTY), max(0, last_replay - best.replays)))
        taken = best.take_first(_without(best.plan, offered))
        if taken is None:
            return
        beliefs = offered[taken].renumbered_beliefs


def _without(plan: Plan, offered: Iterable[Removal]) -> Iterator[Plan]:
    """Yield one plan for each removal. One that is offered again gets the next seed."""
    tries: Counter[frozenset[int]] = Counter()
    for removal in offered:
        faults = tuple(plan.faults[index] for index in removal.kept)
        yield replace(plan, faults=faults, seed=plan.seed + tries[removal.left_out])
        tries[removal.left_out] += 1


def _take_subset(best: Best, subsets: Iterable[Sequence[int]], several_seeds: bool) -> bool:
    """Adopt the first subset of the faults that still fails. Returns whether there was one."""
    plan = best.plan
    candidates = (
        replace(plan, faults=tuple(plan.faults[index] for index in kept), seed=plan.seed + step)
        for kept in subsets
        for step in range(SEEDS if several_seeds else 1)
    )
    return best.take_first(candidates) is not None
