"""Forgetful: a plan of the portfolio in which an agent loses its disk, or the newest record on it is damaged.

It has forgotten what it promised and voted. If it votes again, two values may be chosen in one slot. Most often that happens
when the others that voted with it are away just then, so that is what some of these plans arrange.

The portfolio draws this for a part of its plans.
"""

from __future__ import annotations

import msgspec

from nemesis.draws import Draw, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame, spread
from nemesis.strategies.moves import DOWN_NS, unit
from nemesis.triggers import ordinal

SHARE = 0.08
"""Of the plans of the portfolio."""
_ARRANGED = 0.4
"""Share of these plans in which the others that voted are away."""
EXPOSED = "first would_forget"
"""When the portfolio cuts the power of an agent whose disk lacks something. In correct code that never happens."""
_AGAIN = 0.5
"""Share in which it loses its memory once more, when it is a member again."""
_MOMENTS = ("accepted", "promised", "sent_accepted", "sent_promise", "synced")
_MOMENTS_OF_LEADERS = ("leader", "propose")


def generate(seed: int, frame: Frame) -> Plan:
    plan = generate_by_name("portfolio", seed, frame)
    if not _forgets(plan) and can_forget(plan):
        plan = with_lost_memory(plan)
    return msgspec.structs.replace(plan, strategy="forgetful")


def draws_lost_memory(plan: Plan) -> bool:
    """Whether the portfolio's plan of this seed gets such a fault."""
    return can_forget(plan) and stream(f"{plan.seed}/forgets")() < SHARE


def can_forget(plan: Plan) -> bool:
    """A second agent that stays away could be the majority."""
    return len(playing(plan.cluster, "acceptor")) > 2 and not any(fault.kind == "corrupt" for fault in plan.faults)


def _forgets(plan: Plan) -> bool:
    return any(fault.kind == "wipe" or fault.params.get("record") == "newest" for fault in plan.faults)


def with_lost_memory(plan: Plan) -> Plan:
    draw = stream(f"{plan.seed}/forgetful")
    kind = choice(draw, ("wipe", "corrupt"))
    if any(fault.kind == "power" and fault.trigger != EXPOSED for fault in plan.faults):
        kind = "wipe"  # a power cut and damage in the newest record together go unnoticed (``paxos_impl/marker.py``)
    params: dict[str, Parameter] = {"record": "newest"} if kind == "corrupt" else {}
    length_ns = spread(draw, unit(plan), 0.0, 1.0)
    arranged, leads = (
        draw() < _ARRANGED and plan.duration_ns > unit(plan),
        draw() < 0.25 and len(playing(plan.cluster, "proposer")) > 1,
    )
    who, moment = ("proposer", choice(draw, _MOMENTS_OF_LEADERS)) if leads else ("acceptor", choice(draw, _MOMENTS))
    # Mostly early: there are few promises and leaders, and a log of one record is a case of its own.
    trigger = f"{ordinal(1 + int(60 * draw() ** 3))} {who} {moment}"
    if arranged:
        faults = _while_others_are_away(plan, draw, Fault(kind, "it", at_ns=0, duration_ns=length_ns, params=params))
    else:
        faults = [Fault(kind, "it", trigger=trigger, duration_ns=length_ns, params=params)]
    if draw() < _AGAIN and plan.cluster.deployment == "collapsed":
        again_ns = spread(draw, unit(plan), 0.0, 3.0)
        faults.append(Fault(kind, "it", trigger="first rejoined", after_ns=again_ns, params=params))
    faults += _on_its_way_back(plan, draw)
    return msgspec.structs.replace(plan, faults=(*plan.faults[:-1], *faults, *plan.faults[-1:]))


def _on_its_way_back(plan: Plan, draw: Draw) -> list[Fault]:
    """It restarts before it is a new member or just after, or the leader is cut off when it has been asked for the decree."""
    faults = [
        Fault("kill", "it", trigger=trigger, after_ns=spread(draw, unit(plan), 0.0, 1.5))
        for trigger in ("first memory_lost", "2nd memory_lost", "first rejoined")
        if draw() < 0.4
    ]
    if draw() < 0.3:
        mute: dict[str, Parameter] = {"shape": "one_way", "direction": "mute"}
        after_ns, length_ns = spread(draw, unit(plan), 0.6, 1.0), spread(draw, unit(plan), 1.0, 3.0)
        faults.append(
            Fault(
                "partition",
                "leader",
                trigger="first memory_lost",
                after_ns=after_ns,
                duration_ns=length_ns,
                params=mute,
            )
        )
    return faults


def _while_others_are_away(plan: Plan, draw: Draw, loss: Fault) -> list[Fault]:
    """A minority is cut off, and a bare quorum chooses without it. When the minority returns, the quorum is gone, except for
    the one that has forgotten all."""
    voters = playing(plan.cluster, "acceptor")
    mixed = sample(draw, voters, len(voters))
    quorum = len(voters) // 2 + 1
    forgetful, others, cut_off = mixed[0], mixed[1:quorum], mixed[quorum:]
    at_ns = spread(draw, plan.duration_ns, 0.1, 0.6)
    length_ns, away_ns = spread(draw, unit(plan), 1.0, 4.0), spread(draw, unit(plan), 2.0, 5.0)
    gone_ns = min(at_ns + length_ns, plan.duration_ns) - 2 * DOWN_NS
    return [
        Fault("partition", f"agent:{','.join(cut_off)}", at_ns=at_ns, duration_ns=length_ns),
        Fault("kill", f"agent:{','.join(others)}", at_ns=gone_ns, duration_ns=away_ns),
        msgspec.structs.replace(loss, target=f"agent:{forgetful}", at_ns=gone_ns + DOWN_NS),
    ]
