"""Stimuli that push one quantity far beyond its usual range: the length of an outage, a delay, or the size of a batch.

A program's queues, timeouts and buffers have limits that the search cannot know. Each of these stimuli covers a wide
range, so that it crosses them wherever they lie.
"""

import math
from functools import partial

from harness.programs.servers.storm import sizes
from harness.programs.servers.storm.episode import FOLLOW_UP, Opening
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scenario import COMPLETE, INTRICATE, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.faults.fault import LONGEST_NS
from nemesis.plan import SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import CRASHES
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import BRIEF, EVENLY, FLASH, LEASE, PAIR, SMALLEST_CLUSTER, USUALLY, VERY_HIGH_COST
from nemesis.targets.aliases import LEADER
from nemesis.tolerance.damaged_nodes import minority_of
from nemesis.triggers import SERVED

_LONG_OUTAGES = ("partition", "pause", "kill")
"""The peers of a crashed node get errors at once, whereas messages to a silent one pile up."""
_SLOW_DISK = "slow_sync"
_FREEZES = (_SLOW_DISK, "pause")
_LEASES_OUTLASTED = (2, 4)
_LAGS = [f"{role} {way}" for role in ("follower", "leader") for way in ("in", "out", _SLOW_DISK)]


def tolerated_outages(scene: Scene) -> int:
    """How many members the system may do without, as far as its file says."""
    offer, cluster = scene.offer, scene.cluster
    if not offer.failover_ns or not offer.outage_limit_ns:
        return 0
    spare = [nodes - len(cluster.removed) - needed for nodes, needed in offer.quorums]
    return max(0, min([minority_of(len(cluster.members)), *spare]))


def _hold_factor(scene: Scene) -> int:
    """Each episode doubles the length of the one before, until the series begins again."""
    return 1 << scene.knowledge.tally(scene.stimulus).played % tuning.HOLD_DOUBLINGS


@scenario(
    "minority away",
    needs=_LONG_OUTAGES,
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.REBUILDS_STATE, *COMPLETE),
    unless=(Trait.NO_SURGES,),
    requires=Trait.SPARE_NODES,
    after=("large batch",),
    cost=VERY_HIGH_COST,
    model="CockroachDB 1073",
)
def minority_away(script: Script) -> Opening:
    """A minority stays away for long, under load, and the others must keep serving.

    The fault ends only when they serve a write after that time. The absent node gets requests too, which time out.
    """
    scene, dice = script.scene, script.dice
    shortest_ns = max(tuning.SHORTEST_HOLD_NS, tuning.HOLD_FAILOVERS * dice.failover_ns)
    factor = _hold_factor(scene)
    hold_ns = min(factor * shortest_ns, max(shortest_ns, scene.offer.outage_limit_ns))
    kinds = [kind for kind in _LONG_OUTAGES if scene.has(kind)]
    # A short campaign can afford only one such episode, so the first is the usual case.
    is_first = not scene.knowledge.tally(scene.stimulus).played
    kind = scene.take_turns("outage", kinds)
    absent = script.cluster.minority[: tolerated_outages(scene)]
    if scene.fails_over and scene.take_turns("absent", ("followers", "leader")) == "leader":
        absent = [LEADER, *absent[1:]]
    limit_ns = hold_ns + scene.offer.outage_limit_ns + SECOND
    shape = ISOLATE if kind == "partition" else None
    script.add(kind, group(absent), limit_ns, params=shape, until=SERVED, least_ns=hold_ns, must_serve=True)

    # The rate falls as the outage gets longer, so that the cost grows slowly.
    requests = int(tuning.HOLD_REQUESTS * math.sqrt(factor))
    present = [node for node in script.cluster.members if node not in absent]
    targets = [LEADER] if LEADER in present else present
    rate = requests * SECOND // hold_ns // len(targets)
    # A queue for the absent node fills only after the buffers of its connection, which short values rarely exhaust.
    has_large_values = dice.chance(EVENLY) or is_first
    size = sizes.value_bytes(scene, requests * EVENLY, tuning.BATCH_BYTES[1]) if has_large_values else 0
    script.surge(group(targets), hold_ns, params={"per_second": max(1, rate), "reads": EVENLY, "value_bytes": size})
    if kind not in CRASHES:
        script.add_uncommitted(absent[0], early=False)
    return Opening(subject=absent[0], window_ns=0, grace_ns=0)


@scenario("growing lag", needs=("delay",), min_nodes=PAIR, traits=INTRICATE, model="TiKV 7995")
def growing_lag(script: Script) -> Opening:
    """One node's messages or syncs take twice as long at each stage, until they outlast a failover.

    Each timeout of the program thus expires at some stage while the answer is still on its way.
    """
    scene, dice = script.scene, script.dice
    possible = [lag for lag in _LAGS if scene.has(_SLOW_DISK) or _SLOW_DISK not in lag]
    role, way = scene.choose("lag", possible, favoured=["follower in"]).split()
    node = LEADER if role == "leader" else script.cluster.follower
    lag_ns = dice.time(tuning.SHORT_HEAD_START)
    at_ns = 0
    for _ in range(tuning.LAG_STAGES):
        length_ns = int(tuning.LAGS_PER_STAGE * lag_ns)
        if way == _SLOW_DISK:
            script.add(way, node, length_ns, at_ns=at_ns, params={"delay_ns": lag_ns})
        else:
            script.delay(node, length_ns, by=lag_ns, way=way, at_ns=at_ns)
        at_ns += length_ns
        lag_ns *= 2
    script.probe_stale(node, at_ns)
    return script.opening(subject=node, window_ns=at_ns)


@scenario("large batch", needs=("surge",), traits=INTRICATE, suits=(Trait.JUST_BOOTED,), model="PySyncObj 196")
def large_batch(script: Script) -> Opening:
    """Many writes with large values arrive at once. Usually a follower misses them, and gets them all on its return.

    Files and buffers that grow on demand are smallest in a new cluster. A node may serve from its memory what it has
    failed to store, so the followers restart afterwards.
    """
    scene, dice = script.scene, script.dice
    restart = Script(scene, FOLLOW_UP)
    restart.add(scene.kind("kill") or scene.crash_kind(), group(script.cluster.followers or [LEADER]), FLASH)
    opening = partial(script.opening, afterwards=tuple(restart.faults))
    trials = sizes.sizes_to_try(scene)
    for size in trials:
        script.surge("all", dice.failover_ns, at_ns=-dice.failover_ns, params={"value_bytes": size, "trial": 1})
    if trials and not sizes.largest_value(scene.knowledge):
        return opening()

    writes = int(scene.choose("batch", map(str, tuning.BATCH_WRITES)))
    size = sizes.value_bytes(scene, writes, dice.log_uniform(*tuning.BATCH_BYTES))
    # One group of writes is due in each two thirds of the surge.
    rate = int(1.5 * writes * SECOND / tuning.BURST_NS)
    load: Parameters = {"clients": writes, "together": writes, "per_second": rate, "value_bytes": size}
    script.surge(LEADER, tuning.BURST_NS, params=load)
    if len(script.cluster.members) < SMALLEST_CLUSTER or not dice.chance(USUALLY):
        return opening(window_ns=tuning.BURST_NS)
    away_ns = tuning.BURST_NS + 2 * dice.short_ns + dice.time(BRIEF)  # the leader may sync each write by itself
    node = script.cluster.follower
    is_down = Trait.UNSTRUCK in scene.traits or dice.chance(USUALLY)  # a connection would keep the messages apart
    script.take_away(node, away_ns, scene.crash_kind() if is_down else None)
    return opening(subject=node, strike_ns=away_ns)


@scenario(
    "frozen leader",
    needs=("pause", _SLOW_DISK),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    suits=(Trait.LEASED,),
    unless=(Trait.UNREPLICATED,),
    model="etcd 15247",
)
def frozen_leader(script: Script) -> Opening:
    """The leader or its disk stands still for several failovers, and outlasts the clients' leases.

    A paused leader resumes with all its timers overdue. One that waits for its disk acts on them meanwhile.
    """
    scene, dice = script.scene, script.dice
    kinds = [kind for kind in _FREEZES if scene.has(kind)]
    kind = scene.take_turns("frozen with leases" if Trait.LEASED in scene.traits else "frozen", kinds)
    length_ns = dice.failover_ns + dice.time(LEASE)
    if Trait.LEASED in scene.traits:  # renewals may reach it until it is replaced
        expiry_ns = int(scene.offer.lease_ns * dice.uniform(*_LEASES_OUTLASTED))
        length_ns = min(dice.patience_ns + expiry_ns, max(length_ns, LONGEST_NS))
    script.writes_in_flight()
    script.add(kind, LEADER, length_ns, params={"delay_ns": length_ns} if kind == _SLOW_DISK else None)
    script.probe_all(dice.short_ns, at_ns=length_ns - dice.moment_ns)
    return script.opening(subject=LEADER)
