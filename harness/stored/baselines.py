"""Makes the figures of a gate's baseline comparable, if its release did not count the operations that were due."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace


class Sides(NamedTuple):
    """Each side holds ``Figures``."""

    base: Sequence[Any]
    head: Sequence[Any]
    have_outages: bool


def in_common_terms(base: Sequence[Any], head: Sequence[Any]) -> Sides:
    """If one side lacks the due operations, both count the scheduled ones."""
    if all(any(plan.due for plan in side) for side in (base, head)):
        return Sides(base, head, have_outages=True)
    return Sides(_as_scheduled(base), _as_scheduled(head), have_outages=False)


def _as_scheduled(plans: Sequence[Any]) -> list[Any]:
    return [replace(plan, due=plan.wanted, served=plan.succeeded, outage_ns=0) for plan in plans]
