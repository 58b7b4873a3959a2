"""Late messages: one message at the wrong time. Most concurrency bugs of distributed systems need no more than that.

A single message is held back for several election timeouts, arrives a second time much later, or is lost, at a step
where it matters. The leader changes in between. In some plans a message is also lost on all links, and the clock of its
sender is set back at that moment: the sender must still retransmit it.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, drop_all, inject, random_times
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import hops, random_length, random_ordinal, timeout_ns, timeouts

_MESSAGES = ("sent_accept", "sent_accept", "sent_accepted", "sent_prepare", "sent_promise")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "late-messages", frame)
    faults = [_one_message(plan, draw) for _ in range(between(draw, 1, 4))]
    if draw() < 0.4:
        faults += _loss_with_clock_set_back(plan, draw)
    for at_ns in random_times(plan, draw, first=(1.0, 4.0), gap=(3.0, 8.0)):
        kind = choice(draw, ("pause", "kill", "partition"))
        faults.append(inject(kind, "leader", at_ns, random_length(plan, draw, kind)))
    return replace(plan, faults=tuple(faults))


def _one_message(plan: Plan, draw: Draw) -> Fault:
    """Affect the first one or two messages that a node sends after the trigger."""
    occurrence = random_ordinal(draw, up_to_one_of=(3, 20, 100))
    trigger = f"{occurrence} {choice(draw, _MESSAGES)}"
    limit = choice(draw, (1, 1, 2))
    late_ns = timeouts(plan, draw, 0.5, 8.0)
    kind = choice(draw, ("delay", "delay", "duplicate", "drop"))
    params: dict[str, Params] = {
        "delay": {"delay_ns": late_ns, "jitter_ns": 0},
        "duplicate": {"probability": 1.0, "jitter_ns": late_ns},
        "drop": {"probability": 1.0},
    }
    return inject(kind, "it", trigger, timeout_ns(plan), **params[kind], way="out", limit=limit)


def _loss_with_clock_set_back(plan: Plan, draw: Draw) -> Faults:
    """All copies of an Accept are lost, and perhaps some of the next ones."""
    occurrence = random_ordinal(draw, up_to_one_of=(20, 100))
    trigger = f"{occurrence} sent_accept"
    yield drop_all("it", trigger, timeout_ns(plan), "out", limit=between(draw, 2, 12))
    back_ns = timeouts(plan, draw, 3.0, 30.0)
    yield inject("clock_jump", "it", trigger, UNTIL_THE_END, after_ns=hops(plan, draw, 0.0, 4.0), offset_ns=-back_ns)
