"""Long promise: a candidate that was away needs many pages from a bare quorum, and is interrupted between them.

It stops to hear and goes on at its next ballot, or an acceptor restarts. Whatever the candidate misses then,
no further acceptor tells it.

The portfolio draws this for a part of its plans.
"""

from __future__ import annotations

from msgspec.structs import replace

from nemesis.draws import between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, framed, spread
from nemesis.strategies.moves import hop, just_enough, some_in_flight, stands_first, unit

SHARE = 0.02
"""Of the plans of the portfolio."""
_TIMEOUTS = 10
"""The length of the whole story."""


def draws_long_promise(seed: int) -> bool:
    """Whether the portfolio takes this for the seed."""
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
    return replace(plan, faults=faults)
