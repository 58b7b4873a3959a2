"""Cut the power once at each write and each sync that follows a node's start.

Each incarnation ends at the next boundary that has not been tried: the first write, then the first sync, the second write,
and so on. Incarnations therefore grow longer, from recovery into serving clients. At writes (with odd seeds, at syncs) all
nodes lose power; at the other boundaries only the counted node does. A write is cut before its sync, and a sync before it
returns. The seed chooses the counted node.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from nemesis.draws import choice, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.strategies.frame import Frame
from nemesis.strategies.outside import without_faults
from nemesis.triggers import ordinal

MOMENTS = ("appended", "synced")
ALL_NS = 300 * MILLISECOND
ALONE_NS = 2 * SECOND
"""How long the others serve without it."""
TWO_LIVES_NS = 5 * SECOND
"""The run has room for so many."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "boundaries", frame)
    node, _ = choice(stream(f"{seed}/boundaries"), members(plan.cluster))
    boundaries = max(1, plan.duration_ns // TWO_LIVES_NS)
    return msgspec.structs.replace(plan, faults=tuple(_cuts(node, boundaries, seed % 2)))


def _cuts(node: str, boundaries: int, of_all: int) -> Iterator[Fault]:
    """``of_all``: at which of the moments all lose their power."""
    for number in range(1, boundaries + 1):
        for place, moment in enumerate(MOMENTS):
            target, lasts_ns = ("all", ALL_NS) if place == of_all else ("it", ALONE_NS)
            trigger = f"{ordinal(number)} agent {node} {moment} in a life"
            yield Fault("power", target, trigger=trigger, duration_ns=lasts_ns, params={"unsynced": "lost"})
