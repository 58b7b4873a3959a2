"""Long promise: a lagging candidate needs many promise pages from a bare quorum, and is interrupted between them.

It goes deaf and resumes at its next ballot, or an acceptor restarts or compacts its log. No other acceptor can make up for
what it misses.
"""

from __future__ import annotations

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, framed, spread
from nemesis.strategies.moves import hop, just_enough, some_in_flight, stand_up, stands_first, unit

SHARE = 0.02
"""The share of the portfolio's plans."""
_TIMEOUTS = 10
"""The length of the scenario in election timeouts."""
_CUTS = 0.3
"""Share of the collapsed plans in which an acceptor cuts its log."""


def draws_long_promise(seed: int) -> bool:
    return stream(f"{seed}/has a long promise")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/long promise")
    plan = some_in_flight(framed(seed, "long_promise", frame), draw, frame, snapshots=(0,))
    limits = replace(plan.limits, page_bytes=choice(draw, (64, 256)), keep_slots=1000)
    plan = replace(
        plan,
        cluster=replace(plan.cluster, proposers=2),
        duration_ns=frame.duration_ns or _TIMEOUTS * unit(plan),
        limits=frame.limits or limits,
        heal="majority",
    )
    if len(playing(plan.cluster, "acceptor")) < 3:
        return plan
    leader, candidate = sample(draw, playing(plan.cluster, "proposer"), 2)
    quorum = just_enough(plan, draw, candidate, (leader,))
    gone = sorted({leader, *playing(plan.cluster, "acceptor")} - {*quorum})
    gone_ns = min(spread(draw, unit(plan), 1.0, 2.0), plan.duration_ns - 1)
    tries, after_ns = f"first agent {candidate} prepare", between(draw, 2, 8) * hop(plan)
    deaf: dict[str, Parameter] = {"probability": 1.0, "way": "in"}
    needed = choice(draw, [one for one in quorum if one != candidate])
    interruptions = (
        Fault("drop", "it", trigger=tries, after_ns=after_ns, duration_ns=2 * unit(plan), params=deaf),
        Fault(choice(draw, ("kill", "power")), f"agent:{needed}", trigger=tries, after_ns=after_ns),
    )
    faults = (
        stands_first(plan, leader),
        Fault("partition", f"agent:{candidate}", at_ns=0, duration_ns=gone_ns + 2 * hop(plan)),
        Fault("kill", f"agent:{','.join(gone)}", at_ns=gone_ns, duration_ns=-1),
        choice(draw, interruptions),
    )
    if frame.limits is None and plan.cluster.deployment == "collapsed" and draw() < _CUTS:
        limits = replace(limits, page_bytes=64, window=16, keep_slots=0, snapshot_every=between(draw, 8, 14))
        trigger = f"first agent {needed} snapshot"
        return replace(plan, limits=limits, faults=_cut_between_pages(plan, draw, leader, candidate, quorum, trigger))
    return replace(plan, faults=faults)


def _cut_between_pages(
    plan: Plan, draw: Draw, leader: str, candidate: str, quorum: list[str], trigger: str
) -> tuple[Fault, ...]:
    """A candidate that never heard the leader campaigns while its quorum writes its first snapshots to slow disks, so its
    later requests concern compacted slots."""
    unheard: dict[str, Parameter] = {"probability": 1.0, "way": "in", "peer": leader}
    slow: dict[str, Parameter] = {"delay_ns": spread(draw, hop(plan), 2.0, 8.0)}
    others = ",".join(one for one in quorum if one != candidate)
    return (
        stands_first(plan, leader),
        Fault("drop", f"agent:{candidate}", at_ns=0, duration_ns=plan.duration_ns, params=unheard),
        Fault("kill", f"agent:{leader}", trigger=trigger, duration_ns=-1),
        Fault("slow_sync", f"agent:{others}", trigger=trigger, duration_ns=2 * unit(plan), params=slow),
        *stand_up(plan, draw, candidate, quorum, trigger, hop(plan)),
    )
