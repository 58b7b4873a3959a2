"""Damaged disk: a portfolio plan in which a node loses its disk, or its newest record is damaged.

If it then votes again, two values may be chosen in one slot. That is most likely while the other members of its quorum
are down, so some plans arrange that.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, base_plan, inject, insert_before_last
from harness.paxos.system import may_forget
from nemesis.draws import Draw, choice, sample, stream
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, spread
from nemesis.strategies.moves import DOWN_NS, agents, timeout_ns, timeouts
from nemesis.triggers import ordinal

SHARE = 0.08
"""The share of the portfolio's plans that damage a disk."""
_OTHERS_AWAY = 0.4
"""The share of these plans in which the other members of the quorum are down."""
WOULD_FORGET = "first would_forget"
"""The trigger for a power cut of a node whose disk lacks something that it has sent. In correct code it never fires."""
_AGAIN = 0.5
"""The share of these plans in which a node's disk is damaged again after the cluster has readmitted it."""
_MOMENTS = ("accepted", "promised", "sent_accepted", "sent_promise", "synced")
_MOMENTS_OF_LEADERS = ("leader", "propose")


def generate(seed: int, frame: Frame) -> Plan:
    plan = base_plan(seed, frame)
    if not may_forget(plan) and can_forget(plan):
        plan = with_lost_memory(plan)
    return replace(plan, strategy="damaged-disk")


def draws_lost_memory(plan: Plan) -> bool:
    """Whether the portfolio's plan of this seed damages a disk."""
    return can_forget(plan) and stream(f"{plan.seed}/forgets")() < SHARE


def can_forget(plan: Plan) -> bool:
    """Whether a majority remains if one disk is damaged: at least three acceptors, and no other corrupted log."""
    return len(playing(plan.cluster, "acceptor")) > 2 and not any(fault.kind == "corrupt" for fault in plan.faults)


def with_lost_memory(plan: Plan) -> Plan:
    """Add the loss of a disk, perhaps a second loss, and faults while the node rejoins."""
    draw = stream(f"{plan.seed}/damaged-disk")
    kind = choice(draw, ("wipe", "corrupt"))
    if any(fault.kind == "power" and fault.trigger != WOULD_FORGET for fault in plan.faults):
        kind = "wipe"  # a power cut and damage in the newest record together go unnoticed (``paxos_impl/storage/marker.py``)
    params: Params = {"record": "newest"} if kind == "corrupt" else {}
    length_ns = timeouts(plan, draw, 0.0, 1.0)
    others_away = draw() < _OTHERS_AWAY and plan.duration_ns > timeout_ns(plan)
    leads = draw() < 0.25 and len(playing(plan.cluster, "proposer")) > 1
    who = "proposer" if leads else "acceptor"
    moment = choice(draw, _MOMENTS_OF_LEADERS if leads else _MOMENTS)
    # Usually early, while there are few promises and leaders. A log with one record is a special case.
    nth = 1 + int(60 * draw() ** 3)
    trigger = f"{ordinal(nth)} {who} {moment}"
    if others_away:
        faults = _while_others_are_away(plan, draw, inject(kind, "it", 0, length_ns, **params))
    else:
        faults = [inject(kind, "it", trigger, length_ns, **params)]
    if draw() < _AGAIN and plan.cluster.deployment == "collapsed":
        again_ns = timeouts(plan, draw, 0.0, 3.0)
        faults.append(inject(kind, "it", "first rejoined", after_ns=again_ns, **params))
    faults += _faults_during_rejoin(plan, draw)
    return replace(plan, faults=insert_before_last(plan.faults, faults))


def _faults_during_rejoin(plan: Plan, draw: Draw) -> Faults:
    """The node restarts just before or after its readmission.

    Alternatively, the leader is isolated once it is asked to readmit it.
    """
    for trigger in ("first memory_lost", "2nd memory_lost", "first rejoined"):
        if draw() < 0.4:
            yield inject("kill", "it", trigger, after_ns=timeouts(plan, draw, 0.0, 1.5))
    if draw() < 0.3:
        after_ns = timeouts(plan, draw, 0.6, 1.0)
        length_ns = timeouts(plan, draw, 1.0, 3.0)
        mute = {"shape": "one_way", "direction": "mute"}
        yield inject("partition", "leader", "first memory_lost", length_ns, after_ns=after_ns, **mute)


def _while_others_are_away(plan: Plan, draw: Draw, loss: Fault) -> list[Fault]:
    """A bare quorum chooses values while a minority is partitioned.

    When the minority returns, the only member of that quorum that is still up has lost its disk.
    """
    voters = playing(plan.cluster, "acceptor")
    shuffled = sample(draw, voters, len(voters))
    quorum = len(voters) // 2 + 1
    victim = shuffled[0]
    others = shuffled[1:quorum]
    cut_off = shuffled[quorum:]
    at_ns = spread(draw, plan.duration_ns, 0.1, 0.6)
    length_ns = timeouts(plan, draw, 1.0, 4.0)
    away_ns = timeouts(plan, draw, 2.0, 5.0)
    gone_ns = min(at_ns + length_ns, plan.duration_ns) - 2 * DOWN_NS
    return [
        inject("partition", agents(cut_off), at_ns, length_ns),
        inject("kill", agents(others), gone_ns, away_ns),
        replace(loss, target=f"agent:{victim}", at_ns=gone_ns + DOWN_NS),
    ]
