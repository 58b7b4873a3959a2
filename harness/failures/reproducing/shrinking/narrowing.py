"""The step of shrinking that finds the few places at which an interleaving must hold threads.

With fewer places, each is held more often. So a plan that keeps the right ones usually fails more often than before.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.failures.reproducing.shrinking.moves import with_fault
from harness.failures.reproducing.shrinking.state import ShrinkState
from nemesis.faults.interleave import INTERLEAVE, named_places
from nemesis.plan import Plan

SEEDS = 3
"""How often each part of the places is tried."""


def narrow_interleavings(state: ShrinkState) -> None:
    """Halve the places while the plan fails. Of several interleavings, most will be removed whole, so they wait."""
    run = state.best_run()
    interleavings = [index for index in run.suspects if run.plan.faults[index].kind == INTERLEAVE.name]
    if len(interleavings) == 1:
        while state.best.take_first(_narrower(state, interleavings[0])) is not None:
            pass


def _narrower(state: ShrinkState, index: int) -> Iterator[Plan]:
    run = state.best_run()
    fault = run.plan.faults[index]
    places = run.begun[index].places if index in run.begun else ()
    parts = [part for part in _parts(places) if list(part) != named_places(fault.params)]
    plans = [
        with_fault(run.plan, index, replace(fault, params={**fault.params, "at": " ".join(part)})) for part in parts
    ]
    yield from plans
    seeds = state.fresh_seeds()
    for _ in range(SEEDS - 1):
        yield from (replace(plan, seed=next(seeds)) for plan in plans)


def _parts(places: Sequence[str]) -> list[Sequence[str]]:
    """Both halves. The first has the rarest places, which are the likeliest."""
    middle = (len(places) + 1) // 2
    return [part for part in (places[:middle], places[middle:]) if part]
