"""Checksums: a portfolio plan in which replicas compare their states, and usually one replica's memory is corrupted.

Everything is healed at the end, because only a majority can determine whose state is damaged.
"""

from msgspec.structs import replace

from harness.paxos.strategies.members import can_change, with_changes
from harness.paxos.strategies.script import inject, insert_before_last
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault
from nemesis.plan import Heal, Plan, playing
from nemesis.strategies import generate as generate_by_name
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
_MOMENTS = ("applied", "applied", "chosen", "snapshot", "checksum")


def generate(seed: int, frame: Frame) -> Plan:
    plan = generate_by_name("portfolio", seed, frame)
    if not can_compare(plan) and frame.deployment is None:
        plan = generate_by_name("portfolio", seed, replace(frame, deployment="collapsed"))
    if not plan.limits.checksum_every and frame.limits is None and can_compare(plan):
        if can_change(plan) and stream(f"{seed}/other judges")() < _CHANGES:
            plan = with_changes(plan, frame)
        plan = with_checksums(plan, damages=can_compare(plan))
    return replace(plan, strategy="checksums")


def draws_checksums(plan: Plan, frame: Frame) -> bool:
    """Whether the portfolio's plan of this seed has checksums. It never does if the caller fixed the limits."""
    return frame.limits is None and can_compare(plan) and stream(f"{plan.seed}/compares")() < SHARE


def can_compare(plan: Plan) -> bool:
    """Whether states can be compared. A tie needs a third learner, so no learner may lose its disk or be removed."""
    lost = any(fault.kind in ("wipe", "corrupt", "members") for fault in plan.faults)
    return len(playing(plan.cluster, "learner")) > 2 and not lost


def with_checksums(plan: Plan, *, damages: bool = True) -> Plan:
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
        if draw() < _MINORITY_AWAY:  # from the same moment on
            away_ns = timeouts(plan, draw, 1.0, 4.0)
            kind = choice(draw, ("pause", "kill"))
            faults.append(replace(corruption, kind=kind, target="minority", duration_ns=away_ns, params={}))
    heal: Heal = "all" if faults else plan.heal
    return replace(plan, limits=limits, heal=heal, faults=insert_before_last(plan.faults, faults))


def damage(plan: Plan, draw: Draw) -> Fault:
    """Corrupt one entry of one learner's state, once it has applied a few slots."""
    part = choice(draw, ("entry", "entry", "session"))
    if draw() < 0.3:
        target = "leader" if plan.cluster.deployment == "collapsed" else "role:learner"
        return inject("rot", target, int(plan.duration_ns * (0.2 + 0.7 * draw())), part=part)
    return inject("rot", "it", f"{ordinal(between(draw, 5, 80))} learner {choice(draw, _MOMENTS)}", part=part)
