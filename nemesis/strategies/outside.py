"""For a system file: a fixed sequence of crashes, pauses, partitions, poor links and power cuts.

It knows only the leader (if the system reports one) and the disk writes. The run is a sequence of *fault scenarios*,
each followed by quiet in which the program may recover. Every plan that is long enough has each scenario at least once:

* ``laggards``  one node after the other receives messages late: finds reads served from stale local state. Each round of
  scenarios begins with it. It takes nobody down, so no quiet follows.
* ``blackout``  the power of all nodes fails, unsynced bytes are lost: finds what is acknowledged before it is synced.
* ``outcast``   the leader is cut off with its clients' last writes and dies there: finds what is acknowledged before it is
  replicated.
* ``massacre``  all are killed at once: finds what is kept in memory only.
* ``usurper``   the leader is paused until another node has taken over.
* ``torn``      the power of one node fails between a write and its sync.
* ``poor``      links delay, lose, double and reorder packets, or let few pass, while one node is killed.
* ``islands``   a partition in one of its shapes, with a pause or a crash in it.

A single node has no links to others: it gets the scenarios that need none.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from harness.plugins.registry import plugin_for
from nemesis.aliases import LEADER
from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.strategies.frame import Frame, cluster_of, stepped
from nemesis.strategies.torture import TIMING
from nemesis.triggers import ordinal

DURATION_NS = 30 * SECOND
SETTLE_NS = 20 * SECOND
QUIET_NS = 2 * SECOND
"""Behind each blow: to elect a leader and serve again."""
EARLY_NS = 30 * SECOND
LATER_QUIET = 4
"""After the first ``EARLY_NS`` quiet is this part of the time that the program may need to recover: a program that has not
served since the last blow has nothing to lose."""
WARM_UP_NS = SECOND
LATEST_WRITE = 300
"""A triggered power cut waits for one of a node's first so many writes: each of them is reported until it comes. Writes are
counted from the beginning, so all such cuts come early; those that are planned for later get a time instead."""
LAGGARDS = 3
LAG_NS = 700 * MILLISECOND
"""How long each of them lags."""
Blow = Callable[[Plan, Draw, int], list[Fault]]


def without_faults(seed: int, strategy: str, frame: Frame) -> Plan:
    """What plans for programs that are not ours have in common."""
    base = frame.base
    return msgspec.structs.replace(
        base,
        seed=seed,
        strategy=strategy,
        cluster=cluster_of(frame.deployment or base.cluster.deployment, frame.nodes or base.cluster.nodes),
        duration_ns=frame.duration_ns or DURATION_NS,
        settle_ns=frame.settle_ns or max(base.settle_ns, SETTLE_NS),
        timing=TIMING if base.timing == Plan().timing else base.timing,
        workload=frame.workload or base.workload,
        limits=frame.limits or base.limits,
    )


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "outside", frame)
    draw = stream(f"{seed}/outside")
    faults: list[Fault] = []
    several = len(members(plan.cluster)) > 1
    at_ns = WARM_UP_NS
    blows: list[Blow] = []
    while True:
        if not blows:
            possible = BLOWS if several else BLOWS_WITHOUT_LINKS
            blows = sample(draw, possible, len(possible))
            if several and at_ns + LAGGARDS * LAG_NS <= plan.duration_ns:
                late = laggards(plan, draw, at_ns)
                faults += late
                at_ns += len(late) * LAG_NS
        struck = blows.pop()(plan, draw, at_ns)
        end_ns = max((fault.at_ns or at_ns) + fault.duration_ns for fault in struck)
        quiet_ns = QUIET_NS if end_ns < EARLY_NS else plan.settle_ns // LATER_QUIET
        if faults and end_ns + quiet_ns > plan.duration_ns:
            break
        faults += [_within(fault, plan.duration_ns) for fault in struck]
        at_ns = stepped(end_ns + quiet_ns)
        if at_ns >= plan.duration_ns:
            break
    return msgspec.structs.replace(plan, faults=tuple(faults))


def _within(fault: Fault, duration_ns: int) -> Fault:
    """A short run cuts its only blow short."""
    if fault.at_ns is None or fault.at_ns < duration_ns:
        return fault
    return msgspec.structs.replace(fault, at_ns=duration_ns // 2)


def _ms(draw: Draw, lowest: int, highest: int) -> int:
    return between(draw, lowest, highest) * MILLISECOND


def laggards(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """At most one of them leads, and it does not matter then which one: the next ones follow."""
    late: dict[str, Parameter] = {"way": "in", "delay_ns": _ms(draw, 100, 300)}
    names = [name for name, _ in sample(draw, members(plan.cluster), LAGGARDS)]
    return [
        Fault("delay", f"agent:{name}", at_ns=at_ns + place * LAG_NS, duration_ns=LAG_NS, params=late)
        for place, name in enumerate(names)
    ]


def blackout(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    return [Fault("power", "all", at_ns=at_ns, duration_ns=_ms(draw, 100, 800), params={"unsynced": "lost"})]


def outcast(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    alone_ns, dead_ns = _ms(draw, 800, 2000), _ms(draw, 1500, 3000)
    same, since_ns = (f"agent:{LEADER}", at_ns) if plugin_for(plan).chained_faults else ("leader", None)
    alone = {"shape": "isolate"}
    return [
        Fault("partition", same, at_ns, duration_ns=alone_ns + 100 * MILLISECOND, params={**alone}, from_ns=since_ns),
        Fault(choice(draw, ("kill", "power")), same, at_ns + alone_ns, duration_ns=dead_ns, from_ns=since_ns),
    ]


def massacre(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    return [Fault("kill", "all", at_ns=at_ns, duration_ns=_ms(draw, 0, 500))]


def usurper(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    return [Fault("pause", "leader", at_ns=at_ns, duration_ns=_ms(draw, 1000, 3500))]


def torn(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    node, _ = choice(draw, members(plan.cluster))
    moment = choice(draw, ("appended", "synced"))
    trigger = f"{ordinal(between(draw, 1, LATEST_WRITE))} agent {node} {moment}"
    cut = Fault("power", "it", trigger=trigger, duration_ns=_ms(draw, 200, 1500), params={"unsynced": "lost"})
    if at_ns < EARLY_NS:
        return [cut]
    return [msgspec.structs.replace(cut, target=f"agent:{node}", trigger=None, at_ns=at_ns)]


def poor(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    lasts_ns = _ms(draw, 1500, 3500)
    target = choice(draw, ("all", "leader", "one"))
    links = [
        Fault("delay", target, params={"delay_ns": _ms(draw, 5, 60), "jitter_ns": _ms(draw, 1, 30)}),
        Fault("drop", target, params={"probability": round(0.02 + 0.2 * draw(), 2)}),
        Fault("reorder", target, params={"probability": round(0.05 + 0.4 * draw(), 2), "jitter_ns": _ms(draw, 2, 40)}),
        Fault("duplicate", target, params={"probability": round(0.1 + 0.5 * draw(), 2)}),
        Fault("throttle", target, params={"per_second": between(draw, 100, 600)}),
    ]
    faults = [msgspec.structs.replace(one, at_ns=at_ns, duration_ns=lasts_ns) for one in sample(draw, links, 2)]
    return [*faults, Fault("kill", "one", at_ns=at_ns + lasts_ns // 2, duration_ns=_ms(draw, 100, 1000))]


def islands(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    shape = choice(draw, ("isolate", "halves", "majority", "ring", "bridge", "one_way"))
    lasts_ns = _ms(draw, 1500, 3500)
    partition = Fault("partition", "leader", at_ns=at_ns, duration_ns=lasts_ns, params={"shape": shape})
    within = Fault(
        choice(draw, ("pause", "kill")), "one", at_ns=at_ns + lasts_ns // 2, duration_ns=_ms(draw, 300, 1500)
    )
    return [partition, within]


BLOWS: tuple[Blow, ...] = (blackout, outcast, massacre, usurper, torn, poor, islands)
BLOWS_WITHOUT_LINKS: tuple[Blow, ...] = (blackout, massacre, usurper, torn)
