"""For a system file: one node after the other loses its disk and is replaced.

A quiet period follows each loss, so that the new node can catch up. No acknowledged write may then be missing, whatever the
order of replacements. Every second target is the leader.
"""

from __future__ import annotations

import msgspec

from nemesis.draws import between, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.strategies.frame import Frame
from nemesis.strategies.outside import WARM_UP_NS, without_faults

APART_NS = 6 * SECOND
LAST_NS = 4 * SECOND
"""So long before the end of the load at the latest."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "lost_disks", frame)
    draw = stream(f"{seed}/lost_disks")
    first_ns = min(WARM_UP_NS, plan.duration_ns // 2)
    latest_ns = max(plan.duration_ns - LAST_NS, first_ns)
    faults = [
        Fault(
            "wipe",
            ("leader", "one")[(seed + place) % 2],
            at_ns=at_ns,
            duration_ns=between(draw, 100, 1500) * MILLISECOND,
        )
        for place, at_ns in enumerate(range(first_ns, latest_ns + 1, APART_NS))
    ]
    return msgspec.structs.replace(plan, faults=tuple(faults))
