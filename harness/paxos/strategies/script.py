"""The building blocks in which the strategies write their fault scenarios."""

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from nemesis.draws import Draw, choice
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan
from nemesis.strategies.moves import timeouts
from nemesis.strategies.permanent_faults import permanent_fault

Params = dict[str, Any]
Faults = Iterable[Fault]
"""Often a generator that draws random numbers as it goes, so consume it before the next draw."""


def inject(
    kind: str, target: str, start: int | str, duration_ns: int = 0, *, after_ns: int = 0, **params: Parameter
) -> Fault:
    """A fault that begins at ``start``, which is a time or a trigger.
    A duration of -1 means until the end of the load."""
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


def random_times(plan: Plan, draw: Draw, first: tuple[float, float], gap: tuple[float, float]) -> Iterator[int]:
    """Times until the end of the load. ``first`` and ``gap`` are ranges, in election timeouts."""
    at_ns = timeouts(plan, draw, *first)
    while at_ns < plan.duration_ns:
        yield at_ns
        at_ns += timeouts(plan, draw, *gap)


def with_faults(plan: Plan, draw: Draw, faults: Faults) -> Plan:
    """The plan with these faults, and perhaps a last one that is never healed (``permanent_fault``)."""
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))
