"""For a system file: one node after the other loses its disk and is replaced.

A quiet period follows each loss, so that the new node can catch up. No acknowledged write may then be missing, whatever
the order of replacements. Every other fault targets the leader.
"""

from msgspec.structs import replace

from nemesis.draws import between, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.strategies.fixed_scenarios import WARM_UP_NS, without_faults
from nemesis.strategies.frame import Frame

SPACING_NS = 6 * SECOND
FINAL_QUIET_NS = 4 * SECOND
"""The least time between the last loss and the end of the load."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "lost_disks", frame)
    draw = stream(f"{seed}/lost_disks")
    first_ns = min(WARM_UP_NS, plan.duration_ns // 2)
    latest_ns = max(plan.duration_ns - FINAL_QUIET_NS, first_ns)
    targets = ("leader", "one")
    times = range(first_ns, latest_ns + 1, SPACING_NS)
    faults = [
        Fault("wipe", targets[number % 2], at_ns=at_ns, duration_ns=between(draw, 100, 1500) * MILLISECOND)
        for number, at_ns in enumerate(times, seed)
    ]
    return replace(plan, faults=tuple(faults))
