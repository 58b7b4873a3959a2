"""Second try: a candidate has one promise's pages when its phase 1 fails. Before it retries, another leader gets new votes
in the same slots, so those pages are stale.

The scenario needs the classic deployment, because only there does a leader propose chosen values again.
"""

from __future__ import annotations

from msgspec.structs import replace

from nemesis.draws import choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, framed, spread
from nemesis.strategies.moves import some_in_flight, stands_first, unit

SHARE = 0.06
"""The share of the portfolio's classic plans."""
_TIMEOUTS = 16
"""The length of the scenario in election timeouts."""
_RESTS, _FEW = 0.25, 12
"""In this share of plans the load ends after ``_FEW`` operations, so later leaders only replace votes."""
_SAME_ROUND = 0.3
"""The share of plans in which the other leader misses the candidate's ballot, and takes the same round."""


def draws_second_try(plan: Plan) -> bool:
    return plan.cluster.deployment == "classic" and stream(f"{plan.seed}/tries again")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/second try")
    plan = framed(seed, "second_try", replace(frame, deployment=frame.deployment or "classic"))
    plan = some_in_flight(plan, draw, frame, snapshots=(0,))
    plan = replace(
        plan,
        cluster=replace(plan.cluster, proposers=2),
        duration_ns=frame.duration_ns or _TIMEOUTS * unit(plan),
        limits=frame.limits or replace(plan.limits, page_bytes=choice(draw, (256, 512, 4096))),
    )
    if len(playing(plan.cluster, "proposer")) < 2:
        return plan
    leader, candidate = sample(draw, playing(plan.cluster, "proposer"), 2)
    voters = playing(plan.cluster, "acceptor")
    heard, tries, deaf_ns = choice(draw, voters), f"first agent {candidate} prepare", spread(draw, unit(plan), 5, 7)
    gone_ns = min(spread(draw, unit(plan), 1.0, 2.5), plan.duration_ns - 1)
    back = choice(draw, (leader, f"{leader},{heard}"))
    faults = [
        stands_first(plan, leader),
        Fault("drop", f"agent:{candidate}", at_ns=0, duration_ns=-1, params=_all_from(leader)),
        Fault("kill", f"agent:{leader}", at_ns=gone_ns, duration_ns=3 * unit(plan)),
        *(
            Fault("drop", "it", trigger=tries, duration_ns=deaf_ns, params=_all_from(voter))
            for voter in voters
            if voter not in (heard, candidate)
        ),
        Fault("kill", f"agent:{back}", trigger=tries, after_ns=deaf_ns, duration_ns=unit(plan)),
        Fault("pause", f"agent:{leader}", trigger=tries, after_ns=deaf_ns + 2 * unit(plan), duration_ns=-1),
    ]
    if frame.workload is None and draw() < _RESTS:
        plan = replace(plan, workload=replace(plan.workload, operations=_FEW))
    if draw() < _SAME_ROUND:
        faults.append(Fault("drop", f"agent:{leader}", trigger=tries, duration_ns=deaf_ns, params=_all_from(heard)))
        faults += [
            Fault("drop", f"agent:{voter}", trigger=tries, duration_ns=deaf_ns, params=_all_from(candidate))
            for voter in voters
            if voter not in (heard, candidate)
        ]
    return replace(plan, faults=tuple(faults))


def _all_from(peer: str) -> dict[str, Parameter]:
    return {"probability": 1.0, "way": "in", "peer": peer}
