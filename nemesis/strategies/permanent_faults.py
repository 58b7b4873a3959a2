"""For plans with ``heal: majority``: a final fault that is not healed, so that a minority stays down or isolated."""

from msgspec.structs import replace

from nemesis.draws import Draw, choice
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, members, playing
from nemesis.strategies.moves import DOWN_NS, agents, before_end, hops, timeout_ns, timeouts

_LINK_SHARE = 0.12
"""The share of these plans in which only a link stays broken."""
_CANDIDATE_SHARE = 0.3
"""The share of these plans in which the node that stays broken is a candidate for leadership."""
_RESTART_SHARE = 0.4
"""The share of the plans with a broken candidate in which the other nodes then restart."""


def permanent_fault(plan: Plan, draw: Draw) -> list[Fault]:
    """Break a node, or sometimes a link, for good. Returns no faults if the plan heals everything."""
    if plan.heal == "all":
        return []
    if draw() < _CANDIDATE_SHARE and len(members(plan.cluster)) > 1:
        return _last_candidate(plan, draw)
    at_ns = plan.duration_ns - timeouts(plan, draw, 0.1, 3.0)
    fault = _broken_nodes(plan, draw)
    if draw() < _LINK_SHARE:
        fault = _broken_link(plan, draw)
    return [replace(fault, at_ns=max(0, at_ns), duration_ns=UNTIL_THE_END)]


def _broken_nodes(plan: Plan, draw: Draw) -> Fault:
    roles = ("role:proposer", "role:learner") if plan.cluster.deployment == "classic" else ("one", "minority")
    target = choice(draw, ("leader", "leader", "one", "minority", *roles))
    kind = choice(draw, ("kill", "pause", "partition", "partition", "partition"))
    shape = choice(draw, ("isolate", "one_way", "one_way"))
    params: dict[str, Parameter] = {"shape": shape} if kind == "partition" else {}
    if shape == "one_way" and kind == "partition":
        params["direction"] = choice(draw, ("deaf", "mute"))
    return Fault(kind, target, params=params)


def _last_candidate(plan: Plan, draw: Draw) -> list[Fault]:
    """Clock jumps make a node start an election, and it fails for good during or just after its phase 1.

    The other nodes must then use a higher ballot. If they restart, they know the candidate's ballot only from their
    disks.
    """
    candidate = choice(draw, playing(plan.cluster, "proposer"))
    target = f"agent:{candidate}"
    others = agents(name for name, _ in members(plan.cluster) if name != candidate)
    at_ns = max(0, plan.duration_ns - timeouts(plan, draw, 0.2, 1.5))
    gone_ns = at_ns + hops(plan, draw, 1.0, 9.0)
    faults = [
        Fault("clock_jump", who, at_ns=at_ns, duration_ns=hops(plan, draw, 2.0, 6.0), params={"offset_ns": ahead_ns})
        for who, ahead_ns in ((others, timeout_ns(plan)), (target, 5 * timeout_ns(plan)))
    ]
    faults.append(
        Fault(choice(draw, ("kill", "kill", "pause", "partition")), target, at_ns=gone_ns, duration_ns=UNTIL_THE_END)
    )
    if draw() < _RESTART_SHARE:
        restart_ns = gone_ns + hops(plan, draw, 0.5, 4.0)
        faults.append(Fault(choice(draw, ("kill", "power")), others, at_ns=restart_ns, duration_ns=DOWN_NS))
    return [replace(fault, at_ns=before_end(plan, fault.at_ns or 0)) for fault in faults]


def _broken_link(plan: Plan, draw: Draw) -> Fault:
    """Drop all messages between the leader and another node, or between all acceptors and one proposer."""
    target = "leader"
    peer = choice(draw, [name for name, _ in members(plan.cluster)])
    if plan.cluster.deployment == "classic" and draw() < 0.4:
        target = agents(playing(plan.cluster, "acceptor"))
        peer = choice(draw, playing(plan.cluster, "proposer"))
    way = choice(draw, ("both", "in", "out"))
    return Fault("drop", target, params={"probability": 1.0, "peer": peer, "way": way})
