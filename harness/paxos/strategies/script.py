"""The building blocks in which the strategies write their fault scenarios.

A strategy turns a seed into a plan. ``draw`` is its random stream, and ``frame`` holds the settings that the caller has
fixed. A seed must keep giving the same plan, so the order of draws matters, even of those whose result is not used.

A *trigger* such as "3rd agent r0 accepted" starts a fault at a protocol step (``nemesis/triggers/``). The target "it"
is the node that took that step.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from nemesis.draws import Draw, choice, sample
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame
from nemesis.strategies.moves import timeouts
from nemesis.strategies.permanent_faults import permanent_fault

Params = dict[str, Any]
Faults = Iterable[Fault]
"""Often a generator that draws random numbers as it goes, so consume it before the next draw."""


def inject(
    kind: str, target: str, start: int | str, duration_ns: int = 0, *, after_ns: int = 0, **params: Parameter
) -> Fault:
    """A fault that begins at ``start``, which is a time or a trigger.

    The duration may be ``UNTIL_THE_END``.
    """
    at_ns, trigger = (None, start) if isinstance(start, str) else (start, None)
    return Fault(kind, target, at_ns, trigger, after_ns, duration_ns, params)


def drop_all(target: str, start: int | str, duration_ns: int, way: str, **params: Any) -> Fault:
    """Drop all of the target's incoming (``way`` is "in") or outgoing ("out") messages."""
    return inject("drop", target, start, duration_ns, probability=1.0, way=way, **params)


def if_power(kind: str, unsynced: str) -> Params:
    """The parameters of a crash: only a power cut affects unsynced writes."""
    return {"unsynced": unsynced} if kind == "power" else {}


def random_unsynced(draw: Draw) -> str:
    return choice(draw, ("lost", "lost", "torn", "garbled", "scattered"))


def pick_nodes(draw: Draw, names: Sequence[str], count: int) -> list[str]:
    """Exactly ``count`` random nodes. They are all different, unless the cluster is too small for that."""
    different = sample(draw, names, count)
    return [different[index % len(different)] for index in range(count)]


def base_plan(seed: int, frame: Frame) -> Plan:
    """A plan of the portfolio, to which the caller adds its own load or faults."""
    return generate("portfolio", seed, replace(frame, is_extended=True))


def insert_before_last(faults: Sequence[Fault], added: Faults) -> tuple[Fault, ...]:
    """Add faults to those of a portfolio plan, whose last fault (``portfolio.cut_if_unsynced``) must stay last."""
    return (*faults[:-1], *added, *faults[-1:])


def random_times(plan: Plan, draw: Draw, first: tuple[float, float], gap: tuple[float, float]) -> Iterator[int]:
    """Times until the end of the load. ``first`` and ``gap`` are ranges, in election timeouts."""
    at_ns = timeouts(plan, draw, *first)
    while at_ns < plan.duration_ns:
        yield at_ns
        at_ns += timeouts(plan, draw, *gap)


def with_faults(plan: Plan, draw: Draw, faults: Faults) -> Plan:
    """The plan with these faults, and perhaps a last one that is never healed (``permanent_fault``)."""
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))
