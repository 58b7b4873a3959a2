"""Short-lived leaders: several leaders in a row, each of which reaches only a few nodes.

Phase 1 must sort out several unfinished proposals for one slot, left by several leaders, each at different acceptors. For that,
leaders must follow each other without a quiet time in which the slot could be decided. So the first candidates and leaders lose
messages on some links, or their messages arrive too late; and often the leader crashes or is replaced before its links recover.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import jump_past_timeout
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import random_length, timeouts, with_contended_slots
from nemesis.strategies.permanent_faults import permanent_fault
from nemesis.triggers import ordinal


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "short-lived-leaders", frame)
    plan = with_contended_slots(plan, draw, frame)
    faults: list[Fault] = []
    for number in range(1, between(draw, 3, 10)):
        faults += _takeover(plan, draw, number)
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))


def _takeover(plan: Plan, draw: Draw, number: int) -> list[Fault]:
    """Link faults for the ``number``-th candidate's Prepare, and for the ``number``-th leader's first Accepts."""
    faults = []
    for event, shares in (("prepare", (0.0, 0.0, 0.3)), ("leader", (0.5, 0.7, 0.9))):
        trigger, share = f"{ordinal(number)} {event}", choice(draw, shares)
        voters = playing(plan.cluster, "acceptor")
        faults += [_link_fault(plan, draw, trigger, name) for name in voters if draw() < share]
        if draw() < 0.15:
            kind = choice(draw, ("kill", "pause", "power"))
            faults.append(Fault(kind, "it", trigger=trigger, duration_ns=random_length(plan, draw, kind)))
    if draw() < 0.5:
        faults.append(_early_election(plan, draw, number))
    return faults


def _early_election(plan: Plan, draw: Draw, number: int) -> Fault:
    """The others elect a new leader while the first Accepts of the present one are on their way."""
    trigger, after_ns = f"{ordinal(number)} leader", timeouts(plan, draw, 0.02, 0.5)
    length_ns, jump = timeouts(plan, draw, 0.05, 0.3), jump_past_timeout(plan, draw)
    return Fault("clock_jump", "others", trigger=trigger, after_ns=after_ns, duration_ns=length_ns, params=jump)


def _link_fault(plan: Plan, draw: Draw, trigger: str, peer: str) -> Fault:
    way = choice(draw, ("out", "out", "out", "out", "in"))
    length_ns = timeouts(plan, draw, 1.0, choice(draw, (2.0, 5.0)))
    link: dict[str, Parameter] = {"way": way, "peer": peer}
    if draw() < 0.5:
        probability = choice(draw, (1.0, 0.7, 0.4))
        return Fault("drop", "it", trigger=trigger, duration_ns=length_ns, params={"probability": probability, **link})
    late_ns = timeouts(plan, draw, 0.5, 4.0)
    params: dict[str, Parameter] = {"delay_ns": late_ns, "jitter_ns": timeouts(plan, draw, 0.0, 1.0), **link}
    return Fault("delay", "it", trigger=trigger, duration_ns=length_ns, params=params)
