"""The strategy of ``torture run`` for real processes.

First the leader is killed, paused and slowed down, each with no other fault, so that their costs can be told apart. Runs
of under 20 s have no room for that. With separate roles, an acceptor and a learner are then killed in turn, however short
the run is. The rest of the run is episodes, each with overlapping faults and a pause.

Every kind of process and link fault occurs at least once, partitions in every shape, and every class of target. Faults
last 0.3 to 3 s; the pause after each episode lets the report measure recovery. The times are real time, and are not
scaled.
"""

from typing import NamedTuple

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import KINDS, Fault, Parameter
from nemesis.faults.throttle import fewer_than_heartbeats
from nemesis.plan import MILLISECOND, SECOND, Plan, Timing
from nemesis.strategies.frame import Frame, cluster_of, is_adaptive, spread, stepped
from nemesis.strategies.moves import random_params
from paxos_impl import defaults

DURATION_NS = 60 * SECOND
SETTLE_NS = 10 * SECOND
TIMING = Timing(
    heartbeat_ns=defaults.REAL_HEARTBEAT_NS,
    election_timeout_ns=defaults.REAL_ELECTION_TIMEOUT_NS,
    retransmit_ns=defaults.REAL_RETRANSMIT_NS,
    client_retry_ns=defaults.REAL_CLIENT_RETRY_NS,
    operation_timeout_ns=2 * SECOND,
)

LEADER_FAULTS_NEED_NS = 20 * SECOND
"""The shortest run that has room for the leader faults and for the episodes."""
_LEADER_FAULTS: dict[str, dict[str, Parameter]] = {
    "kill": {},
    "pause": {},
    # Each stop is shorter than the election timeout, so the leader looks slow and not dead.
    "stutter": {"running": 0.1, "period_ns": 100 * MILLISECOND},
}
_LEADER_FAULT_NS = 2 * SECOND
"""Over six election timeouts: a cluster that waits for its old leader is clearly worse than one that replaces it."""
_LEADER_RECOVERY_NS = SECOND
_ROLE_TURN_NS = SECOND
"""The time for killing a node of one role: it is down for one half, and catches up in the other."""

_EPISODE_NS = 4_500 * MILLISECOND
_SHORTEST_NS = 300 * MILLISECOND
_LONGEST_NS = 3 * SECOND
_SHORTEST_LINK_NS = 600 * MILLISECOND
"""The shortest link fault: two election timeouts, so that some message is sent during it even without a leader."""
_SPACING_NS = 200 * MILLISECOND
"""The gap between fault starts in an episode: a few heartbeats.

That way, each fault affects a message before the next begins.
"""
_QUIET_SHARE = 0.35
"""Share of an episode without faults, at its end."""
_CRASH_KINDS = ("kill", "power")
_WIDE_TARGETS = ("majority", "others", "all")
_IDLE_TARGETS = ("one", "role:proposer")
"""Targets that may be an idle proposer, whose links carry only a few heartbeats per second."""
_MIN_PROBABILITY = 0.3
_MILD_KINDS = [
    kind.name
    for kind in KINDS.values()
    if kind.device in ("process", "link") and kind.name not in (*_CRASH_KINDS, "partition")
]


class _Item(NamedTuple):
    """A fault that has no time yet."""

    kind: str
    target: str
    params: dict[str, Parameter]


def generate(seed: int, frame: Frame) -> Plan:
    cluster = frame.base.cluster
    nodes = frame.nodes or (cluster.nodes if cluster.deployment == "collapsed" else cluster.acceptors)
    plan = real_time_plan(seed, "torture", replace(frame, nodes=nodes), DURATION_NS, SETTLE_NS)
    faults = []
    at_ns = _warm_up_ns(plan)
    if plan.duration_ns >= LEADER_FAULTS_NEED_NS:
        for kind, params in _LEADER_FAULTS.items():
            faults.append(Fault(kind, "leader", at_ns=at_ns, duration_ns=_LEADER_FAULT_NS, params=dict(params)))
            at_ns += _LEADER_FAULT_NS + _LEADER_RECOVERY_NS
    if plan.cluster.deployment == "classic":
        turn_ns = min(_ROLE_TURN_NS, plan.duration_ns // 10)
        for role in ("acceptor", "learner"):
            faults.append(Fault("kill", f"role:{role}", at_ns=at_ns, duration_ns=turn_ns // 2))
            at_ns += turn_ns
    faults += _episodes(plan, at_ns)
    return replace(plan, faults=tuple(faults), client_links_faulty=bool(frame.client_links_faulty))


def real_time_plan(seed: int, strategy: str, frame: Frame, duration_ns: int, settle_ns: int) -> Plan:
    """A plan with timeouts for real processes.

    Settings that the frame leaves open come from its base, and are not random.
    """
    base = frame.base
    return replace(
        base,
        seed=seed,
        strategy=strategy,
        cluster=cluster_of(
            frame.deployment or base.cluster.deployment, frame.nodes or base.cluster.nodes, base.cluster
        ),
        duration_ns=frame.duration_ns or duration_ns,
        settle_ns=frame.settle_ns or max(base.settle_ns, settle_ns),
        timing=replace(TIMING, adaptive=is_adaptive(seed, frame)) if base.timing == Timing() else base.timing,
        workload=frame.workload or base.workload,
        limits=frame.limits or base.limits,
    )


def with_episodes_only(plan: Plan) -> Plan:
    """Fill the whole run with episodes. These never change for a seed, so that benchmarks can compare revisions."""
    return replace(plan, faults=tuple(_episodes(plan, _warm_up_ns(plan))))


def _warm_up_ns(plan: Plan) -> int:
    return min(4 * plan.timing.election_timeout_ns, plan.duration_ns // 10)


def _episodes(plan: Plan, from_ns: int) -> list[Fault]:
    draw = stream(f"{plan.seed}/torture")
    episodes = max(1, round((plan.duration_ns - from_ns) / _EPISODE_NS))
    length_ns = (plan.duration_ns - from_ns) // episodes
    items = _items(plan, draw, episodes)
    faults: list[Fault] = []
    for number in range(episodes):
        begin_ns = stepped(from_ns + number * length_ns)
        faults += _episode(draw, begin_ns, int(length_ns * (1 - _QUIET_SHARE)), items[number::episodes])
    return faults


def _episode(draw: Draw, begin_ns: int, faulty_ns: int, items: list[_Item]) -> list[Fault]:
    """Overlapping faults, ordered so that each can take effect.

    The order is: link faults, cluster-wide partitions, slowdowns and pauses, crashes of few nodes, crashes of many.
    """
    wide_crashes = [item for item in items if item.kind in _CRASH_KINDS and item.target in _WIDE_TARGETS]
    surplus = wide_crashes[1:]  # they would find their targets down
    items = [item._replace(target="one") if item in surplus else item for item in items]
    # Starts are at least `apart_ns` apart. The time that this leaves over, the slack, is shared out at random.
    apart_ns = min(_SPACING_NS, faulty_ns // (2 * len(items))) if items else 0
    slack_ns = max(0, faulty_ns - apart_ns * len(items) - _SHORTEST_LINK_NS)
    starts = sorted(stepped(int(draw() * slack_ns)) for _ in items)
    faults: list[Fault] = []
    for index, (kind, target, params) in enumerate(sorted(items, key=_order_in_episode)):
        at_ns = starts[index] + index * apart_ns
        shortest_ns = _SHORTEST_LINK_NS if KINDS[kind].device == "link" else _SHORTEST_NS
        lasts_ns = min(spread(draw, _LONGEST_NS, shortest_ns / _LONGEST_NS, 1.0), faulty_ns - at_ns)
        faults.append(Fault(kind, target, at_ns=begin_ns + at_ns, duration_ns=lasts_ns, params=params))
    return faults


def _order_in_episode(item: _Item) -> int:
    kind, target, params = item
    if kind in _CRASH_KINDS:
        return 5 if target in _WIDE_TARGETS else 4
    if kind == "partition":
        return 1 if params["shape"] in ("isolate", "one_way") else 2
    return 0 if KINDS[kind].device == "link" else 3


def _items(plan: Plan, draw: Draw, episodes: int) -> list[_Item]:
    """List the faults to deal out to the episodes.

    The list has each kind and target once, each partition shape, then random extras.
    """
    classic = plan.cluster.deployment == "classic"
    roles = ["role:proposer", "role:acceptor", "role:learner"] if classic else ["role:replica"]
    narrow = ["one", "leader", "minority", *roles]
    narrow = sample(draw, narrow, len(narrow))
    required = _each_kind_once(plan, draw, narrow)
    isolation, *other_partitions = _partitions(draw)
    required.append(isolation)
    items = sample(draw, required, len(required))
    wanted = max(len(items), episodes * 2 + between(draw, 0, episodes))  # two or three for each episode
    items += sample(draw, other_partitions, wanted - len(items))
    favoured_kinds = (*_CRASH_KINDS, "pause")
    while len(items) < wanted:
        kind = choice(draw, (*favoured_kinds, *favoured_kinds, *_MILD_KINDS))
        target = choice(draw, (*narrow, *_WIDE_TARGETS))
        items.append(_Item(kind, target, _params(plan, draw, kind, target)))
    return items


def _each_kind_once(plan: Plan, draw: Draw, narrow: list[str]) -> list[_Item]:
    """One fault of each kind but ``partition``. ``narrow``: the targets that hit few nodes, in random order.

    The crashes get the first of those targets, and the mild kinds share all other targets.
    """
    crash_targets = narrow[: len(_CRASH_KINDS)]
    left_over = [*narrow[len(_CRASH_KINDS) :], *_WIDE_TARGETS]
    mild_targets = sample(draw, left_over, len(left_over))
    while len(mild_targets) < len(_MILD_KINDS):
        mild_targets.append(choice(draw, (*narrow, *_WIDE_TARGETS)))
    pairs = zip([*_CRASH_KINDS, *_MILD_KINDS], [*crash_targets, *mild_targets], strict=False)
    return [_Item(kind, target, _params(plan, draw, kind, target)) for kind, target in pairs]


def _partitions(draw: Draw) -> list[_Item]:
    """One partition of each shape."""
    symmetric = [
        _Item("partition", choice(draw, ("one", "leader", "minority")), {"shape": shape})
        for shape in ("isolate", "halves", "majority", "ring", "bridge")
    ]
    one_way = [_Item("partition", "leader", {"shape": "one_way", "direction": way}) for way in ("deaf", "mute")]
    return symmetric + one_way


def _params(plan: Plan, draw: Draw, kind: str, target: str) -> dict[str, Parameter]:
    """Parameters with which the fault affects some message even where only heartbeats are sent."""
    params = random_params(plan, draw, kind)
    if target in _IDLE_TARGETS:
        if kind == "throttle":
            params["per_second"] = min(int(params["per_second"]), fewer_than_heartbeats(plan.timing.heartbeat_ns))
        elif "probability" in params:
            params["probability"] = max(float(params["probability"]), _MIN_PROBABILITY)
    return params
