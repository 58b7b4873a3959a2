"""Members: a portfolio plan in which an operator adds, removes and replaces members at bad moments.

A change (a *decree*) is chosen in one slot, and takes effect ``window`` slots later. Bugs need a fault in between, or a
node that missed the change. So leaders fail just after applying a decree, remaining members are isolated during a
removal, and changes follow each other as soon as allowed.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import campaign_first
from harness.paxos.strategies.script import Faults, Params, base_plan, inject
from nemesis.draws import Draw, between, choice, stream, weighted
from nemesis.faults import Fault
from nemesis.plan import Plan, changes_members, playing
from nemesis.strategies.frame import Frame, spread
from nemesis.strategies.moves import before_end, hop, hops, perhaps_short_logs, random_ordinal, timeout_ns, timeouts
from nemesis.triggers import ordinal

SHARE = 0.06
"""The share of the portfolio's plans that change the membership."""
_RETRY_TIMEOUTS = (6.0, 25.0)
"""How long an operator retries, in election timeouts."""
_KEPT = (0.0, 0.2, 0.5, 1.0)
"""The share of the base plan's faults that is kept. With all of them, leaders change too often for many decrees."""
_WIPED = 0.2
"""The share of these plans in which a node loses its disk."""


def generate(seed: int, frame: Frame) -> Plan:
    if frame.deployment is None:
        frame = replace(frame, deployment="collapsed")
    plan = base_plan(seed, frame)
    if not changes_members(plan) and can_change(plan):
        plan = with_changes(plan, frame)
    return replace(plan, strategy="members")


def draws_changes(plan: Plan) -> bool:
    """Whether the portfolio's plan of this seed changes members."""
    return can_change(plan) and stream(f"{plan.seed}/changes members")() < SHARE


def can_change(plan: Plan) -> bool:
    """Whether members may change.

    Not with a corrupted log: that node stays down, so a removal could leave no quorum.
    """
    replicas = plan.cluster.deployment == "collapsed" and plan.cluster.nodes > 1
    return replicas and not any(fault.kind == "corrupt" for fault in plan.faults)


def with_changes(plan: Plan, frame: Frame) -> Plan:
    """Add membership changes.

    Drop memory corruption, because two remaining members could not tell whose state is right.
    """
    draw = stream(f"{plan.seed}/members")
    spares = choice(draw, (1, 1, 2))
    kept = choice(draw, _KEPT)
    # The last fault is the portfolio's ``cut_if_unsynced``, which is always kept.
    others = tuple(fault for fault in plan.faults[:-1] if draw() < kept and fault.kind != "rot")
    wipes = draw() < _WIPED or any(fault.kind == "wipe" for fault in others)
    faults: list[Fault] = []
    for number in range(between(draw, 1, 4)):
        # Start the next change as soon as one was chosen, or at a random time.
        start: int | str
        if number > 0 and draw() < 0.5:
            start = f"{ordinal(between(draw, 1, 4 * number))} members"  # every replica reports each change
        else:
            start = spread(draw, plan.duration_ns, 0.02, 0.7)
        faults.append(_change_request(plan, draw, start))
    if wipes:
        faults.append(_lost_disk(plan, draw))
    for _ in range(between(draw, 2, 4)):
        faults += choice(draw, _SCENARIOS)(plan, draw)
    if wipes and plan.cluster.nodes <= 3:  # a cluster of two cannot survive a lost disk
        faults = [fault for fault in faults if fault.params.get("change") != "remove"]
    faults = [one if one.at_ns is None else replace(one, at_ns=before_end(plan, one.at_ns)) for one in faults]
    plan = perhaps_short_logs(plan, draw, frame)
    cluster = replace(plan.cluster, spares=spares)
    return replace(plan, cluster=cluster, heal="all", faults=(*others, *faults, *plan.faults[-1:]))


def _first_spare(plan: Plan) -> str:
    """The name of the first replica that is not an initial member."""
    return f"r{plan.cluster.nodes}"


def _change_request(plan: Plan, draw: Draw, start: int | str) -> Fault:
    change = weighted(draw, {"add": 2.0, "remove": 2.0, "replace": 3.0})
    target = "one" if change == "add" else choice(draw, ("leader", "leader", "one", "one", "agent:r0", "agent:r1"))
    return inject("members", target, start, timeouts(plan, draw, *_RETRY_TIMEOUTS), change=change)


def _fault_before_change_takes_effect(plan: Plan, draw: Draw) -> Faults:
    """A node fails just after applying the decree. The leader is the first to apply it."""
    kind = choice(draw, ("kill", "pause", "partition", "power"))
    target = choice(draw, ("it", "it", "leader", "others", "minority"))
    params = _params(draw, kind)
    occurrence = random_ordinal(draw, up_to_one_of=(2, 12))
    trigger = f"{occurrence} members"
    after_ns = choice(draw, (0, 0, timeouts(plan, draw, 0.0, 0.5)))
    length_ns = timeouts(plan, draw, 0.5, 6.0)
    return [inject(kind, target, trigger, length_ns, after_ns=after_ns, **params)]


def _removed_while_away(plan: Plan, draw: Draw) -> Faults:
    """A member is removed while isolated, and returns unaware just after the leader has failed."""
    at_ns = spread(draw, plan.duration_ns, 0.02, 0.4)
    away_ns = timeouts(plan, draw, 4.0, 9.0)
    name = f"agent:{choice(draw, playing(plan.cluster, 'acceptor'))}"
    change = choice(draw, ("remove", "replace"))
    kind = choice(draw, ("kill", "pause", "partition"))
    gone_ns = before_end(plan, at_ns + away_ns - timeouts(plan, draw, 0.5, 1.5))
    yield inject("partition", name, at_ns, away_ns)
    yield inject("members", name, at_ns, away_ns, change=change)
    yield inject(kind, "leader", gone_ns, timeouts(plan, draw, 3.0, 6.0))


def _added_while_away(plan: Plan, draw: Draw) -> Faults:
    """A node that is to be added is down, or hears nothing. It must not count towards a quorum before it is back."""
    name = f"agent:{_first_spare(plan)}"
    kind = choice(draw, ("kill", "pause", "partition"))
    at_ns = spread(draw, plan.duration_ns, 0.02, 0.3)
    away_ns = timeouts(plan, draw, 6.0, 10.0)
    asked_ns = before_end(plan, at_ns + away_ns - timeouts(plan, draw, 0.5, 2.0))
    yield inject(kind, name, at_ns, away_ns)
    yield inject("members", name, asked_ns, timeouts(plan, draw, 3.0, 9.0), change="add")


def _needed_member_removed(plan: Plan, draw: Draw) -> Faults:
    """Some members are down, and the operator removes one that the quorum needs."""
    at_ns = spread(draw, plan.duration_ns, 0.02, 0.5)
    away_ns = timeouts(plan, draw, 4.0, 9.0)
    asked_ns = before_end(plan, at_ns + timeouts(plan, draw, 2.2, 3.5))
    yield inject(choice(draw, ("kill", "pause")), "minority", at_ns, away_ns)
    yield inject("members", "one", asked_ns, timeout_ns(plan), change="remove")


def _overlapping_changes(plan: Plan, draw: Draw) -> Faults:
    """Two operators request changes at once, and slow disks delay the point at which the first change takes effect."""
    at_ns = spread(draw, plan.duration_ns, 0.05, 0.7)
    slow_ns = timeouts(plan, draw, 0.2, 0.7)
    occurrence = random_ordinal(draw, up_to_one_of=(1, 6))
    trigger = f"{occurrence} members"
    yield from (_change_request(plan, draw, at_ns) for _ in range(2))
    yield inject("slow_sync", "all", trigger, timeouts(plan, draw, 1.0, 3.0), delay_ns=slow_ns)


def _leader_fails_after_proposing(plan: Plan, draw: Draw) -> Faults:
    """With two operators, the leader fails just after proposing a change, which the next leader may or may not find."""
    at_ns = spread(draw, plan.duration_ns, 0.1, 0.8)
    gone_ns = before_end(plan, at_ns + hops(plan, draw, 1.0, 7.0))
    kind = choice(draw, ("kill", "pause", "partition"))
    length_ns = timeouts(plan, draw, 0.5, 4.0)
    yield from (_change_request(plan, draw, at_ns) for _ in range(2))
    yield inject(kind, "leader", gone_ns, length_ns)


def _alone_with_spares(plan: Plan, draw: Draw) -> Faults:
    """A leader can reach only non-members."""
    name = choice(draw, playing(plan.cluster, "acceptor"))
    at_ns = timeouts(plan, draw, 2.0, 5.0)
    length_ns = timeouts(plan, draw, 3.0, 6.0)
    yield campaign_first(plan, name)
    yield inject("partition", f"agent:{name},{_first_spare(plan)}", at_ns, length_ns)


def _undo_at_stale_leader(plan: Plan, draw: Draw) -> Faults:
    """A leader is paused through a change while its clock hardly moves.

    Then an operator asks it to undo that change.
    """
    spare = f"agent:{_first_spare(plan)}"
    at_ns = timeouts(plan, draw, 1.0, 2.0)
    away_ns = timeouts(plan, draw, 5.0, 8.0)
    longer_ns = away_ns + timeout_ns(plan)
    yield campaign_first(plan, "r0")
    yield inject("clock_drift", "agent:r0", at_ns, longer_ns, rate=0.1)
    yield inject("partition", "agent:r0", at_ns, longer_ns)
    yield inject("pause", "agent:r0", at_ns, away_ns)
    yield inject("members", spare, at_ns, away_ns - hop(plan), change="add")
    yield inject("members", spare, at_ns + away_ns, 4 * timeout_ns(plan), change="remove")


def _all_power_fails(plan: Plan, draw: Draw) -> Faults:
    """After a power cut of all nodes, each must still know the membership."""
    trigger = f"{ordinal(between(draw, 1, 6))} members"
    after_ns = timeouts(plan, draw, 0.0, 2.0)
    length_ns = timeouts(plan, draw, 0.0, 1.0)
    params = _params(draw, "power")
    return [inject("power", "all", trigger, length_ns, after_ns=after_ns, **params)]


def _lost_disk(plan: Plan, draw: Draw) -> Fault:
    """A node loses its disk at about the time when the members change."""
    trigger = f"{ordinal(between(draw, 1, 6))} members"
    after_ns = timeouts(plan, draw, 0.0, 2.0)
    return inject("wipe", "it", trigger, timeouts(plan, draw, 0.0, 1.0), after_ns=after_ns)


def _params(draw: Draw, kind: str) -> Params:
    if kind == "power":
        return {"unsynced": choice(draw, ("lost", "lost", "torn", "scattered"))}
    if kind == "partition" and draw() < 0.4:
        return {"shape": "one_way", "direction": choice(draw, ("deaf", "mute"))}
    return {}


_SCENARIOS = (
    _fault_before_change_takes_effect,
    _fault_before_change_takes_effect,
    _removed_while_away,
    _added_while_away,
    _needed_member_removed,
    _leader_fails_after_proposing,
    _overlapping_changes,
    _alone_with_spares,
    _undo_at_stale_leader,
    _all_power_fails,
)
