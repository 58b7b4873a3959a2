"""Portfolio: one of the other strategies, drawn by its weight. The plan names the strategy that made it.

Every plan also cuts the power of an agent whenever its disk would lack something that it has told others
(``would_forget``), so that a wrong recovery need not wait for a crash at the right moment. Most plans begin with an
*opening*: a fault at one of the first leader's first Accepts. Many bugs show when leaders change with something in
flight, and this is the earliest such moment. A few plans have real sizes (``sizes.py``), an agent that loses its memory
(``forgetful.py``), leaders that answer reads from their state (``reads.py``), members that change (``members.py``), replicas
that compare their states (``checksums.py``), MultiOps (``multi_ops.py``), operations that are bound to an epoch
(``epochs.py``), or several of these (``together.py``). Others have the longest values (``heavy.py``), or requests that must be
refused (``malformed.py``).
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
"""Strategies without an opening: it would disturb what they do with the first leader, or they are about having few
faults."""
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
    """The plan without any of the optional rules."""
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
    """Shows an agent that would forget something. In correct code this fault never begins."""
    return Fault("power", "it", trigger=EXPOSED, duration_ns=unit(plan) // 2)


def opening(plan: Plan, draw: Draw) -> list[Fault]:
    """The first values are at some acceptors or at none. At that moment the leader crashes, is replaced, or gives up
    and leads again."""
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
