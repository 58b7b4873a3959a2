"""Shrinks a plan with steps: fewer steps first, then simpler ones, then a simpler cluster.

Each step has its own seed and names no other step, so the rest of a plan keeps its meaning when one is deleted.
"""

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from harness.failures.reproducing.runner import Best, Move
from harness.failures.reproducing.shrinking.moves import sweep
from nemesis.plan import Plan
from nemesis.plan.clockless_steps import Step


def reduce_steps(best: Best) -> None:
    sweep(best, _without_end)
    helped = [True]
    while any(helped):
        helped = [sweep(best, moves) for moves in (_without_steps, _simpler_settings, _simpler_steps)]


def _without_end(best: Best) -> Iterator[Move]:
    """The steps after the violation come off in ever smaller pieces."""
    steps = best.plan.steps
    for dropped in (8, 4, 2, 1):
        if dropped < len(steps):
            yield str(dropped), replace(best.plan, steps=steps[:-dropped], final_power_cut=False)


def _without_steps(best: Best) -> Iterator[Move]:
    """Leave out neighbouring steps. One always stays, since a plan without steps would run by the clock."""
    steps = best.plan.steps
    for length in (4, 2, 1):
        for first in range(len(steps) - length, -1, -length):
            if kept := steps[:first] + steps[first + length :]:
                yield repr(steps[first : first + length]), replace(best.plan, steps=kept)


def _simpler_settings(best: Best) -> Iterator[Move]:
    plan = best.plan
    limits = plan.limits
    yield "power", replace(plan, final_power_cut=False)
    yield "snapshots", replace(plan, limits=replace(limits, snapshot_every=0))
    yield "pages", replace(plan, limits=replace(limits, page_bytes=Plan().limits.page_bytes))
    yield "reads", replace(plan, cluster=replace(plan.cluster, reads="log"))
    yield "writes", replace(plan, workload=replace(plan.workload, keys=1, mix={"write": 1.0}))


def _simpler_steps(best: Best) -> Iterator[Move]:
    steps = best.plan.steps
    for index, step in enumerate(steps):
        for changes in _simplifications(step):
            simpler = (*steps[:index], replace(step, **changes), *steps[index + 1 :])
            yield f"{index} {changes}", replace(best.plan, steps=simpler)


def _simplifications(step: Step) -> Iterator[dict[str, Any]]:
    """The changes that make a step easier to follow. Those that change nothing cost no run."""
    yield {"stragglers": 0}
    yield {"detours": False}
    yield {"held": 0.0}
    yield {"unsynced": ()}
    yield {"syncs": 0}
    yield {"count": 1}
    yield {"count": max(1, step.count - 1)}
    for peer in step.peers:
        yield {"peers": tuple(name for name in step.peers if name != peer)}
    for rounds in (0, 2, 4):
        if rounds < step.rounds:
            yield {"rounds": rounds}
