"""Checksums: a plan of the portfolio in which replicas compare their states, and mostly the memory of one is damaged.

The other faults of the plan go on. Everything is healed at its end: without a majority nobody can tell whose state is damaged.

The portfolio draws this for a part of its plans.
"""

from __future__ import annotations

import msgspec

from harness.paxos.strategies.members import can_change, with_changes
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Heal, Plan, playing
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame, spread
from nemesis.strategies.moves import unit
from nemesis.triggers import ordinal

SHARE = 0.04
"""Of the plans of the portfolio."""
_DAMAGED = 0.8
"""Share of these plans in which memory is damaged."""
_DOUBTED = 0.4
"""Share of those in which a minority is away just then, so that nobody may know whose state is right."""
_CHANGES = 0.2
"""Share of the plans of this strategy in which the members change instead."""
_MOMENTS = ("applied", "applied", "chosen", "snapshot", "checksum")


def generate(seed: int, frame: Frame) -> Plan:
    plan = generate_by_name("portfolio", seed, frame)
    if not can_compare(plan) and frame.deployment is None:
        plan = generate_by_name("portfolio", seed, msgspec.structs.replace(frame, deployment="collapsed"))
    if not plan.limits.checksum_every and frame.limits is None and can_compare(plan):
        if can_change(plan) and stream(f"{seed}/other judges")() < _CHANGES:
            plan = with_changes(plan, frame)
        plan = with_checksums(plan, damages=can_compare(plan))
    return msgspec.structs.replace(plan, strategy="checksums")


def draws_checksums(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has checksums. Never if its limits are given."""
    return frame.limits is None and can_compare(plan) and stream(f"{plan.seed}/compares")() < SHARE


def can_compare(plan: Plan) -> bool:
    """A third learner must tell which of two states is right, so none may have lost its disk or be taken out."""
    lost = any(fault.kind in ("wipe", "corrupt", "members") for fault in plan.faults)
    return len(playing(plan.cluster, "learner")) > 2 and not lost


def with_checksums(plan: Plan, *, damages: bool = True) -> Plan:
    draw = stream(f"{plan.seed}/checksums")
    often, seldom = choice(draw, (1, 2, 5, 10)), choice(draw, (20, 50))
    # A checksum reads the whole state, and takes a slot of its own if a batch is one command: then it is rare.
    dear = plan.costs is not None or plan.limits.batch_commands == 1
    limits = msgspec.structs.replace(plan.limits, checksum_every=seldom if dear else often)
    faults = [damage(plan, draw)] if draw() < _DAMAGED and damages else []
    if faults and draw() < _DOUBTED:
        away_ns = spread(draw, unit(plan), 1.0, 4.0)
        kind = choice(draw, ("pause", "kill"))
        faults.append(msgspec.structs.replace(faults[0], kind=kind, target="minority", duration_ns=away_ns, params={}))
    heal: Heal = "all" if faults else plan.heal
    return msgspec.structs.replace(
        plan, limits=limits, heal=heal, faults=(*plan.faults[:-1], *faults, *plan.faults[-1:])
    )


def damage(plan: Plan, draw: Draw) -> Fault:
    """One entry of one learner changes when it has applied a few slots."""
    params: dict[str, Parameter] = {"part": choice(draw, ("entry", "entry", "session"))}
    if draw() < 0.3:
        return Fault(
            "rot",
            "leader" if plan.cluster.deployment == "collapsed" else "role:learner",
            at_ns=int(plan.duration_ns * (0.2 + 0.7 * draw())),
            params=params,
        )
    trigger = f"{ordinal(between(draw, 5, 80))} learner {choice(draw, _MOMENTS)}"
    return Fault("rot", "it", trigger=trigger, params=params)
