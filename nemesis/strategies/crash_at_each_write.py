"""Cut the power once at each write and each sync that follows a node's start.

One node, chosen by the seed, has its writes and syncs counted from each start. Each incarnation loses power at the next
untried point: the first write, then the first sync, the second write, and so on. The cuts thus move from recovery into
serving clients. At writes all nodes lose power, and at syncs only the counted node does; odd seeds swap the two. A cut
at a write comes before its sync, and a cut at a sync comes before the sync returns.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from nemesis.draws import choice, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.strategies.fixed_scenarios import without_faults
from nemesis.strategies.frame import Frame
from nemesis.triggers import ordinal

EVENTS = ("appended", "synced")
CLUSTER_DOWN_NS = 300 * MILLISECOND
NODE_DOWN_NS = 2 * SECOND
"""How long the counted node stays down when it alone loses power."""
PAIR_NS = 5 * SECOND
"""The time allowed for each pair of power cuts."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "crash-at-each-write", frame)
    node, _ = choice(stream(f"{seed}/boundaries"), members(plan.cluster))
    pairs = max(1, plan.duration_ns // PAIR_NS)
    cluster_wide_event = EVENTS[seed % 2]
    return replace(plan, faults=tuple(_cuts(node, pairs, cluster_wide_event)))


def _cuts(node: str, pairs: int, cluster_wide_event: str) -> Iterator[Fault]:
    """All triggers are armed from the start. The earliest fires, and the restart resets the counts of the others."""
    for number in range(1, pairs + 1):
        for event in EVENTS:
            trigger = f"{ordinal(number)} agent {node} {event} in a life"
            if event == cluster_wide_event:
                yield Fault("power", "all", trigger=trigger, duration_ns=CLUSTER_DOWN_NS, params={"unsynced": "lost"})
            else:
                yield Fault("power", "it", trigger=trigger, duration_ns=NODE_DOWN_NS, params={"unsynced": "lost"})
