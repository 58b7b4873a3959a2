"""Lossy leaders: each leader loses many of its messages, at random, and is soon replaced.

One slot's value then reaches one acceptor, and the next slot's value another or none. The next leader fills the gaps
with no-ops, which again reach only some acceptors. The leader after it finds slots with both no-op votes and votes for
values. Most Prepares and promises arrive, since a leader that hears of no votes tests nothing. Some Prepares are late,
so that two candidates of the same round both lead, one after the other.
"""

from harness.paxos.strategies.script import Faults, inject, with_faults
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import random_length, timeout_ns, timeouts, with_contended_slots
from nemesis.triggers import ordinal

_TAKEOVER = 0.6
"""The approximate length of one election plus the leader's term, in election timeouts."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "lossy-leaders", frame)
    plan = with_contended_slots(plan, draw, frame)
    least_loss, most_loss = choice(draw, ((0.2, 0.5), (0.3, 0.8), (0.5, 0.9)))
    term = choice(draw, (0.1, 0.3, 0.6))
    faults: list[Fault] = []
    late_share = choice(draw, (0.0, 0.2, 0.5))
    for number in range(1, int(plan.duration_ns / (_TAKEOVER * timeout_ns(plan)))):
        loss = least_loss + draw() * (most_loss - least_loss)
        faults += _leader_faults(plan, draw, number, loss, term)
        if draw() < late_share:
            faults.append(_late_prepare(plan, draw, number))
    return with_faults(plan, draw, faults)


def _late_prepare(plan: Plan, draw: Draw, number: int) -> Fault:
    """The Prepares of the ``number``-th candidate arrive when another one with the same round may already lead."""
    trigger = f"{ordinal(number)} prepare"
    limit = between(draw, 1, 5)
    late_ns = timeouts(plan, draw, 0.03, 0.6)
    jitter_ns = timeouts(plan, draw, 0.0, 0.3)
    return inject(
        "delay", "it", trigger, timeout_ns(plan), delay_ns=late_ns, jitter_ns=jitter_ns, way="out", limit=limit
    )


def _leader_faults(plan: Plan, draw: Draw, number: int, loss: float, term: float) -> Faults:
    """Drop messages of the ``number``-th leader, and replace or crash it within ``term`` election timeouts."""
    trigger = f"{ordinal(number)} leader"
    yield inject("drop", "it", trigger, timeouts(plan, draw, term, 2 * term), probability=round(loss, 2), way="out")
    after_ns = timeouts(plan, draw, 0.02, term)
    offset_ns = timeouts(plan, draw, 1.0, 2.5)
    kind = choice(draw, ("clock_jump", "clock_jump", "clock_jump", "clock_jump", "kill", "power", "pause"))
    length_ns = random_length(plan, draw, "kill", 1.0)
    if kind == "clock_jump":
        yield inject(kind, "others", trigger, timeouts(plan, draw, 0.05, 0.3), after_ns=after_ns, offset_ns=offset_ns)
    else:
        yield inject(kind, "it", trigger, length_ns, after_ns=after_ns)
