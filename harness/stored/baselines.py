"""Makes the figures of a gate's baseline comparable, if its release had another load, or counted no due operations."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from nemesis.plan import PLAN_VERSION


class Sides(NamedTuple):
    """Each side holds ``Figures``."""

    base: Sequence[Any]
    head: Sequence[Any]
    have_outages: bool


def doubt_about_load(plan_version: int) -> str:
    """Why a worse figure need not be the change's fault. Empty if the baseline's plans had today's load."""
    if plan_version == PLAN_VERSION:
        return ""
    return (
        "the baseline was measured with the load of an earlier release; write it again on the commit before the change"
    )


def in_common_terms(base: Sequence[Any], head: Sequence[Any]) -> Sides:
    """If one side lacks the due operations, both count the scheduled ones."""
    if all(any(plan.due for plan in side) for side in (base, head)):
        return Sides(base, head, have_outages=True)
    return Sides(_as_scheduled(base), _as_scheduled(head), have_outages=False)


def _as_scheduled(plans: Sequence[Any]) -> list[Any]:
    return [replace(plan, due=plan.wanted, served=plan.succeeded, outage_ns=0) for plan in plans]
