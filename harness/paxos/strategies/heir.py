"""Leader behind compaction: one agent has the chosen values in a snapshot, and the next leader (the heir) lacks them.

The others know those values only as votes. Either the informed agent is not heard after it learns them, or the heir is
away. Then one of four things happens:

* The heir's Prepare misses the informed agent, which votes in the new ballot for a slot that its snapshot covers, and
  crashes.
* As before, but it answers that the slot is compacted. The heir must stop proposing there.
* It reports its compaction, and fails before it can pass on the values.
* It stays, and the heir must not start new slots right after the reported votes.

There are few commands, and snapshots every few slots.
"""

from __future__ import annotations

import msgspec

from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import MILLISECOND, Plan, Timing, playing
from nemesis.strategies.frame import Frame, framed, spread, stepped
from nemesis.strategies.moves import DOWN_NS, hop, stand_up, stands_first, unit
from nemesis.triggers import ordinal

_RUN = (5.0, 9.0)
"""Length of a run in election timeouts: enough for one such sequence."""


def generate(seed: int, frame: Frame) -> Plan:
    plan = framed(seed, "heir", frame)
    draw = stream(f"{seed}/heir")
    stories = [(_vote_under_snapshot, 100), (_gone, 0), (_stays, 0)]
    if plan.cluster.deployment == "collapsed":  # classic acceptors compact only what learners have snapshotted
        stories.append((_overtaken, 0))
    story, kept = choice(draw, stories)
    kept = choice(draw, (kept, kept, kept, 1))
    plan = _small_snapshots(plan, draw, frame, kept)
    leads = playing(plan.cluster, "proposer")
    knows, heir = (sample(draw, leads, 2) * 2)[:2]
    faults = [stands_first(plan, knows), *story(plan, draw, knows, heir)]
    return msgspec.structs.replace(plan, faults=tuple(faults))


def _small_snapshots(plan: Plan, draw: Draw, frame: Frame, kept: int) -> Plan:
    clients, rate = choice(draw, (1, 1, 2, 4)), choice(draw, (30.0, 60.0, 120.0))
    limits = msgspec.structs.replace(
        plan.limits,
        snapshot_every=choice(draw, (1, 1, 2, 3)),
        keep_slots=kept,
        window=choice(draw, (1, 1, 2, 16)),
        batch_commands=choice(draw, (1, 4)),
    )
    workload = msgspec.structs.replace(plan.workload, clients=clients, rate=rate, settle_rate=max(0.1, 10.0 / rate))
    patient = msgspec.structs.replace(plan.timing, retransmit_ns=choice(draw, (40, 150)) * MILLISECOND)
    return msgspec.structs.replace(
        plan,
        workload=frame.workload or workload,
        limits=frame.limits or limits,
        timing=patient if frame.base.timing == Timing() else plan.timing,
        duration_ns=frame.duration_ns or stepped(spread(draw, unit(plan), *_RUN)),
        heal=choice(draw, ("majority", "majority", plan.heal)),
    )


def _others(plan: Plan, draw: Draw, *without: str) -> list[str]:
    """The other voters, in random order."""
    voters = [name for name in playing(plan.cluster, "acceptor") if name not in without]
    return sample(draw, voters, len(voters))


def _needed(plan: Plan, heir: str) -> int:
    """How many voters must elect the heir besides itself."""
    voters = playing(plan.cluster, "acceptor")
    return len(voters) // 2 + 1 - (heir in voters)


def _off(names: list[str], trigger: str, after_ns: int, lasts_ns: int, direction: str = "") -> list[Fault]:
    shape: dict[str, Parameter] = {"shape": "one_way", "direction": direction} if direction else {"shape": "isolate"}
    target = f"agent:{','.join(names)}"
    off = Fault("partition", target, trigger=trigger, after_ns=after_ns, duration_ns=lasts_ns, params=shape)
    return [off] if names else []


def _vote_under_snapshot(plan: Plan, draw: Draw, knows: str, heir: str) -> list[Fault]:
    """The informed agent misses the heir's Prepare, votes for slots that its snapshot covers, and crashes."""
    event = choice(draw, ("chosen", "chosen", "applied"))
    trigger = f"{ordinal(between(draw, 1, choice(draw, (4, 12))))} agent {knows} {event}"
    others = _others(plan, draw, knows, heir)
    voter = knows if plan.cluster.deployment == "collapsed" else others.pop()
    stands_ns = spread(draw, hop(plan), 3.0, 8.0)
    silent_ns = stands_ns + spread(draw, hop(plan), 2.0, 6.0)
    lost: dict[str, Parameter] = {"probability": 1.0, "way": "out", "peer": voter}
    lost_ns, after_ns = spread(draw, hop(plan), 0.5, 2.5), spread(draw, hop(plan), 0.3, 4.0)
    kind, leads = choice(draw, ("kill", "kill", "power")), f"first agent {heir} leader"
    return [
        *_off([knows], trigger, 0, silent_ns, "mute"),
        *stand_up(plan, draw, heir, others[: _needed(plan, heir)], trigger, stands_ns),
        Fault("drop", f"agent:{heir}", trigger=f"first agent {heir} prepare", duration_ns=lost_ns, params=lost),
        Fault(kind, f"agent:{voter}", trigger=leads, after_ns=after_ns, duration_ns=DOWN_NS),
    ]


def _overtaken(plan: Plan, draw: Draw, knows: str, heir: str) -> list[Fault]:
    """The informed agent misses the Prepare, and answers Truncated while other votes wait for slow disks."""
    trigger = (
        f"{ordinal(between(draw, 1, choice(draw, (4, 12))))} agent {knows} {choice(draw, ('applied', 'snapshot'))}"
    )
    others = _others(plan, draw, knows, heir)
    stands_ns = spread(draw, hop(plan), 3.0, 8.0)
    lost: dict[str, Parameter] = {"probability": 1.0, "way": "out", "peer": knows}
    slow: dict[str, Parameter] = {"delay_ns": spread(draw, hop(plan), 1.0, 8.0)}
    voting, prepares = ",".join([heir, *others]), f"first agent {heir} prepare"
    lost_ns, slow_ns = spread(draw, hop(plan), 0.5, 2.0), spread(draw, hop(plan), 8.0, 20.0)
    return [
        *_off([knows], trigger, 0, stands_ns + spread(draw, hop(plan), 1.0, 4.0), "mute"),
        *stand_up(plan, draw, heir, others[: _needed(plan, heir)], trigger, stands_ns),
        Fault("drop", f"agent:{heir}", trigger=prepares, duration_ns=lost_ns, params=lost),
        Fault("slow_sync", f"agent:{voting}", trigger=f"first agent {heir} leader", duration_ns=slow_ns, params=slow),
    ]


def _gone(plan: Plan, draw: Draw, knows: str, heir: str) -> list[Fault]:
    """The informed agent is silenced until it has compacted what only it knows, elects the heir, and fails for good."""
    event = choice(draw, ("chosen", "chosen", "applied", "snapshot"))
    trigger = f"{ordinal(between(draw, 1, choice(draw, (4, 12))))} agent {knows} {event}"
    others = _others(plan, draw, knows, heir)
    voter = knows if plan.cluster.deployment == "collapsed" else others.pop()
    silent_ns = spread(draw, hop(plan), 3.0, 10.0)
    quorum = [voter, *others[: _needed(plan, heir) - 1]]
    rest = others[_needed(plan, heir) - 1 :]
    kind, after_ns = (
        choice(draw, ("kill", "pause", "partition")),
        choice(draw, (0, 0, spread(draw, hop(plan), 0.0, 2.0))),
    )
    return [
        *_off([knows], trigger, 0, silent_ns, "mute"),
        *_off(rest, trigger, max(0, silent_ns - hop(plan)), spread(draw, hop(plan), 5.0, 15.0)),
        *stand_up(plan, draw, heir, quorum, trigger, silent_ns),
        Fault(kind, f"agent:{voter}", trigger=f"first agent {heir} leader", after_ns=after_ns, duration_ns=-1),
    ]


def _stays(plan: Plan, draw: Draw, knows: str, heir: str) -> list[Fault]:
    """The heir is away while the others choose and compact more values. Then the informed agent elects it."""
    who = heir if plan.cluster.deployment == "collapsed" else choice(draw, _others(plan, draw))
    trigger = f"{ordinal(between(draw, 1, choice(draw, (4, 12))))} agent {who} accepted"
    others = sorted(_others(plan, draw, heir, who), key=lambda name: name != knows)
    away_ns = spread(draw, hop(plan), 2.0, 4.0) + spread(draw, unit(plan), 0.0, 0.8)
    quorum = [*others[:1], *([who] if who != heir else []), *others[1:]][: _needed(plan, heir)]
    rest = [name for name in others if name not in quorum]
    return [
        *_off([who], trigger, 0, away_ns),
        *_off(rest, trigger, away_ns, spread(draw, hop(plan), 5.0, 15.0)),
        *stand_up(plan, draw, heir, quorum, trigger, away_ns + spread(draw, hop(plan), 0.0, 1.0)),
    ]
