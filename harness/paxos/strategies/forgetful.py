"""Forgetful: a portfolio plan in which an agent loses its disk, or its newest record is damaged.

If it then votes again, two values may be chosen in one slot. That is most likely while the others that voted with it are
away, so some plans arrange that.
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
"""The share of the portfolio's plans."""
_ARRANGED = 0.4
"""Share of these plans in which the others that voted are away."""
EXPOSED = "first would_forget"
"""The trigger for a power cut of an agent whose disk lacks something. In correct code it never fires."""
_AGAIN = 0.5
"""The share in which it loses its memory again after its readmission."""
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
    """A second absent agent could cost the majority."""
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
    # Usually early, while there are few promises and leaders. A log with one record is a special case.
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
    """It restarts just before or after its readmission, or the leader is isolated once it has the request."""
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
    """A bare quorum chooses values while a minority is away. When that returns, only the forgetful agent is still up."""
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
