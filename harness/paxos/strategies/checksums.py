"""Checksums: a portfolio plan in which replicas compare their states, and usually one replica's memory is corrupted.

The *portfolio* (``portfolio.py``) is the mix of strategies; it calls ``with_checksums`` for a few of its own plans.
Everything is healed at the end, because only a majority can determine whose state is damaged.
"""

from msgspec.structs import replace

from harness.paxos.strategies.members import can_change, with_changes
from harness.paxos.strategies.script import base_plan, inject, insert_before_last
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault
from nemesis.plan import Heal, Plan, playing
from nemesis.strategies.frame import Frame
from nemesis.strategies.moves import timeouts
from nemesis.triggers import ordinal

SHARE = 0.04
"""The share of the portfolio's plans that have checksums."""
_DAMAGED = 0.8
"""The share of these plans in which memory is corrupted."""
_MINORITY_AWAY = 0.4
"""The share of the corruption plans that also pause or kill a minority, so that no checksum may have a majority."""
_CHANGES = 0.2
"""The share of this strategy's plans in which the membership changes and no memory is corrupted."""
_TIMED = 0.3
"""The share of the corruptions that happen at a fixed time. The others wait for one of ``_TRIGGER_EVENTS``."""
_TRIGGER_EVENTS = ("applied", "applied", "chosen", "snapshot", "checksum")


def generate(seed: int, frame: Frame) -> Plan:
    """The portfolio's plan for this seed, with checksums if the plan and the caller's choices (``frame``) allow it."""
    plan = base_plan(seed, frame)
    if not can_compare(plan) and frame.deployment is None:
        # With co-located roles every node is a learner, so there may be enough of them.
        plan = base_plan(seed, replace(frame, deployment="collapsed"))
    has_checksums = bool(plan.limits.checksum_every)
    if not has_checksums and frame.limits is None and can_compare(plan):
        draw = stream(f"{seed}/other judges")  # the text is only a seed; changing it changes the plans
        if can_change(plan) and draw() < _CHANGES:
            plan = with_changes(plan, frame)
        may_damage = can_compare(plan)  # no longer true if membership changes were added
        plan = with_checksums(plan, damages=may_damage)
    return replace(plan, strategy="checksums")


def draws_checksums(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has checksums. It never does if the caller fixed the limits."""
    return frame.limits is None and can_compare(plan) and stream(f"{plan.seed}/compares")() < SHARE


def can_compare(plan: Plan) -> bool:
    """Whether states can be compared. A tie needs a third learner, so no learner may lose its disk or be removed."""
    lost = any(fault.kind in ("wipe", "corrupt", "members") for fault in plan.faults)
    return len(playing(plan.cluster, "learner")) > 2 and not lost


def with_checksums(plan: Plan, *, damages: bool = True) -> Plan:
    """Turn checksums on. With ``damages``, usually corrupt one learner's memory too."""
    draw = stream(f"{plan.seed}/checksums")
    often = choice(draw, (1, 2, 5, 10))
    seldom = choice(draw, (20, 50))
    # Checksums are rarer where they are expensive: if the plan models processing costs, or each checksum fills a slot.
    expensive = plan.costs is not None or plan.limits.batch_commands == 1
    limits = replace(plan.limits, checksum_every=seldom if expensive else often)
    faults = []
    if draw() < _DAMAGED and damages:
        corruption = damage(plan, draw)
        faults.append(corruption)
        if draw() < _MINORITY_AWAY:
            absence_ns = timeouts(plan, draw, 1.0, 4.0)
            kind = choice(draw, ("pause", "kill"))
            # A copy of the corruption has its time or trigger, so both faults begin together.
            faults.append(replace(corruption, kind=kind, target="minority", duration_ns=absence_ns, params={}))
    heal: Heal = "all" if faults else plan.heal
    return replace(plan, limits=limits, heal=heal, faults=insert_before_last(plan.faults, faults))


def damage(plan: Plan, draw: Draw) -> Fault:
    """Corrupt one entry of one learner's state, once it has applied a few slots."""
    part = choice(draw, ("entry", "entry", "session"))
    if draw() < _TIMED:
        target = "leader" if plan.cluster.deployment == "collapsed" else "role:learner"
        at_ns = int(plan.duration_ns * (0.2 + 0.7 * draw()))  # 20 % to 90 % into the load
        return inject("rot", target, at_ns, part=part)
    occurrence = ordinal(between(draw, 5, 80))
    trigger = f"{occurrence} learner {choice(draw, _TRIGGER_EVENTS)}"  # such as "12th learner applied"
    return inject("rot", "it", trigger, part=part)  # "it" is the node that fired the trigger
