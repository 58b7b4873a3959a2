"""Short-lived leaders: several leaders in a row, each of which reaches only a few nodes.

Phase 1 must sort out several unfinished proposals for one slot, left by several leaders, each at different acceptors.
For that, leaders must follow each other without a quiet time in which the slot could be decided. So the first
candidates and leaders lose messages on some links, or their messages arrive too late; and often the leader crashes or
is replaced before its links recover.
"""

from harness.paxos.strategies.elections import jump_past_timeout
from harness.paxos.strategies.script import Faults, inject, with_faults
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import random_length, timeouts, with_contended_slots
from nemesis.triggers import ordinal


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "short-lived-leaders", frame)
    plan = with_contended_slots(plan, draw, frame)
    faults: list[Fault] = []
    for number in range(1, between(draw, 3, 10)):
        faults += _takeover(plan, draw, number)
    return with_faults(plan, draw, faults)


def _takeover(plan: Plan, draw: Draw, number: int) -> Faults:
    """Link faults for the ``number``-th candidate's Prepare, and for the ``number``-th leader's first Accepts."""
    voters = playing(plan.cluster, "acceptor")
    for event, shares in (("prepare", (0.0, 0.0, 0.3)), ("leader", (0.5, 0.7, 0.9))):
        trigger = f"{ordinal(number)} {event}"
        share = choice(draw, shares)
        yield from (_link_fault(plan, draw, trigger, name) for name in voters if draw() < share)
        if draw() < 0.15:
            kind = choice(draw, ("kill", "pause", "power"))
            yield inject(kind, "it", trigger, random_length(plan, draw, kind))
    if draw() < 0.5:  # the others elect a new leader while the first Accepts of this one are on their way
        after_ns = timeouts(plan, draw, 0.02, 0.5)
        length_ns = timeouts(plan, draw, 0.05, 0.3)
        trigger = f"{ordinal(number)} leader"
        jump = jump_past_timeout(plan, draw)
        yield inject("clock_jump", "others", trigger, length_ns, after_ns=after_ns, **jump)


def _link_fault(plan: Plan, draw: Draw, trigger: str, peer: str) -> Fault:
    way = choice(draw, ("out", "out", "out", "out", "in"))
    length_ns = timeouts(plan, draw, 1.0, choice(draw, (2.0, 5.0)))
    if draw() < 0.5:
        return inject("drop", "it", trigger, length_ns, probability=choice(draw, (1.0, 0.7, 0.4)), way=way, peer=peer)
    late_ns = timeouts(plan, draw, 0.5, 4.0)
    jitter_ns = timeouts(plan, draw, 0.0, 1.0)
    return inject("delay", "it", trigger, length_ns, delay_ns=late_ns, jitter_ns=jitter_ns, way=way, peer=peer)
