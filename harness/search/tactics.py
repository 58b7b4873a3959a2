"""Shrinking tactics: the candidates that the shrinker tries on one kind of backend, and the moves that all share."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Protocol

from msgspec.structs import replace

from harness.search.runner import Attempt, Runner
from nemesis.draws import Draw
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan

FEW_FAULTS = 3
"""The shrinker's goal."""
SHORT_NS = 2 * MILLISECOND

Move = tuple[str, Plan]
"""A simplification: a name that stays the same while the plan changes, and the candidate."""


class Best(Protocol):
    """The smallest failing plan so far, and its run."""

    plan: Plan
    last: Attempt

    def count_replay(self) -> None:
        """Charge an extra run to the budget."""


Moves = Callable[[Best], Iterator[Move]]


class Tactics(Protocol):
    """The backend-specific half of shrinking."""

    tries: int
    """Runs of one candidate before it is rejected."""
    final_runs: int
    """Runs of the result, to see how reliably it fails."""
    many_faults: int
    """The random search runs while more faults than this remain."""
    search_replays: tuple[int, int]
    """Budget of the random search, before and after delta debugging."""
    leave_out_replays: int
    """Budget of delta debugging."""

    def attempt(self, runner: Runner, plan: Plan, scratch: Path) -> Attempt:
        """Run a candidate. May be called in a worker process."""

    def confirms(self, best: Best, candidate: Plan) -> bool:
        """A last check of a candidate that failed in the right way."""

    def cut(self, best: Best) -> Iterator[Move]:
        """Candidates without what came after the violation."""

    def suspects(self, best: Best) -> list[int]:
        """Indexes of the faults that may have caused the violation, in the order in which they began."""

    def with_only(self, best: Best, kept: Sequence[int], *, persist: bool) -> Iterator[Plan]:
        """Ways to run only the faults with these indexes. ``persist``: try harder, with more seeds."""

    def random_candidate(self, best: Best, draw: Draw) -> Plan | None:
        """A much smaller plan under a new seed; None if there is none."""

    def simplifications(self) -> Sequence[Moves]:
        """What to try once few faults remain."""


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
    """Named targets, fewer targets, default parameters, shorter durations."""
    for index, fault in enumerate(best.plan.faults):
        hit = best.last.begun[index].targets if index in best.last.begun else ()
        for name, simpler in _simpler(fault, hit):
            yield f"{index} {name}", with_fault(best.plan, index, simpler)


def _simpler(fault: Fault, hit: tuple[str, ...]) -> Iterator[tuple[str, Fault]]:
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
