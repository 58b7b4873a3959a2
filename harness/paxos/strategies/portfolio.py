"""Portfolio: one of the other strategies, chosen by weight. The plan names the strategy that generated it.

Every plan also cuts an agent's power whenever its disk lacks something that it has sent (``would_forget``), so a recovery
bug need not wait for a lucky crash. Most plans begin with an *opening*, a fault at one of the first leader's first Accepts,
because many bugs show when leaders change with values in flight.

A few plans add an optional feature: ``sizes``, ``forgetful``, ``reads``, ``members``, ``checksums``, ``multi_ops``,
``epochs``, several of these (``together``), ``heavy`` or ``malformed``.
"""

from __future__ import annotations

import msgspec

from harness.paxos.strategies.checksums import draws_checksums, with_checksums
from harness.paxos.strategies.epochs import draws_epochs, with_epochs
from harness.paxos.strategies.forgetful import EXPOSED, draws_lost_memory, with_lost_memory
from harness.paxos.strategies.heavy import draws_heavy
from harness.paxos.strategies.long_promise import draws_long_promise
from harness.paxos.strategies.malformed import draws_malformed, with_malformed
from harness.paxos.strategies.members import draws_changes, with_changes
from harness.paxos.strategies.multi_ops import draws_multi_ops, with_multi_ops
from harness.paxos.strategies.reads import way_drawn, with_old_leaders
from harness.paxos.strategies.schism import story
from harness.paxos.strategies.second_try import draws_second_try
from harness.paxos.strategies.sizes import draws_sizes, with_sizes
from harness.paxos.strategies.together import draws_several, with_several
from nemesis.draws import Draw, between, choice, stream, weighted
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.strategies import STRATEGIES
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame, spread
from nemesis.strategies.moves import ahead, encore, unit
from nemesis.triggers import ordinal

OPENED = 0.7
"""Share of the plans that get an opening."""
_PLAIN = ("calm", "power_sweep", "gaps", "heir", "second_try", "long_promise")
"""Strategies without an opening, which would disturb their own scenario or their low fault rate."""
_KINDS = ("kill", "pause", "partition", "power", "clock_jump", "clock_jump", "encore", "schism", "schism")


def generate(seed: int, frame: Frame) -> Plan:
    if draws_heavy(seed, frame):
        plan = generate_by_name("heavy", seed, frame)
        return msgspec.structs.replace(plan, faults=(*plan.faults, exposure(plan)))
    plan = plain(seed, frame)
    if draws_several(plan):
        return with_several(plan, frame)
    if draws_lost_memory(plan):
        plan = with_lost_memory(plan)
    way = frame.reads or way_drawn(plan)
    if way != "log":
        plan = with_old_leaders(plan, way, frame)
    elif draws_changes(plan):
        plan = with_changes(plan, frame)
    if draws_sizes(seed, frame):
        plan = with_sizes(plan, frame)
    if draws_epochs(plan, frame):
        plan = with_epochs(plan)
    elif draws_multi_ops(plan, frame):
        plan = with_multi_ops(plan)
    if draws_malformed(plan, frame):
        plan = with_malformed(plan)
    return with_checksums(plan) if draws_checksums(plan, frame) else plan


def plain(seed: int, frame: Frame) -> Plan:
    """The plan without any optional feature."""
    weights = {name: strategy.weight for name, strategy in STRATEGIES.items()}
    plan = generate_by_name(weighted(stream(f"{seed}/portfolio"), weights), seed, frame)
    if draws_second_try(plan):
        plan = generate_by_name("second_try", seed, frame)
    elif draws_long_promise(seed):
        plan = generate_by_name("long_promise", seed, frame)
    plan = msgspec.structs.replace(plan, faults=(*plan.faults, exposure(plan)))
    draw = stream(f"{seed}/opening")
    if plan.strategy in _PLAIN or draw() >= OPENED:
        return plan
    return msgspec.structs.replace(plan, faults=(*opening(plan, draw), *plan.faults))


def exposure(plan: Plan) -> Fault:
    """The power cut at ``would_forget``. In correct code it never begins."""
    return Fault("power", "it", trigger=EXPOSED, duration_ns=unit(plan) // 2)


def opening(plan: Plan, draw: Draw) -> list[Fault]:
    """The first values reach only some acceptors, and the leader crashes, is replaced, or steps down and leads again."""
    kind = choice(draw, _KINDS)
    trigger = f"{ordinal(between(draw, 1, choice(draw, (4, 12, 40))))} {choice(draw, ('sent_accept', 'propose'))}"
    if kind == "encore":
        return encore(plan, draw, trigger=trigger)
    if kind == "schism":
        return story(plan, draw)
    if kind == "clock_jump":
        params, length_ns = ahead(plan, draw), spread(draw, unit(plan), 0.05, 0.6)
        return [Fault(kind, "others", trigger=trigger, duration_ns=length_ns, params=params)]
    return [Fault(kind, "it", trigger=trigger, duration_ns=spread(draw, unit(plan), 0.5, 3.0))]
