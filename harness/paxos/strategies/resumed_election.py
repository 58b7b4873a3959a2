"""Resumed election: a candidate has received pages of one acceptor's promise when its phase 1 fails.

Before it retries, another leader gets new votes in the same slots, so the votes that those pages report are stale.

The scenario needs separate roles, because only then does a leader propose chosen values again.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import campaign_first
from harness.paxos.strategies.script import drop_all, inject
from nemesis.draws import choice, sample, stream
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, framed
from nemesis.strategies.moves import before_end, timeout_ns, timeouts, with_few_open_slots

SHARE = 0.06
"""Among the portfolio's plans with separate roles, the share that use this strategy."""
_TIMEOUTS = 16
"""The length of the scenario in election timeouts."""
_SHORT_LOAD = 0.25
"""In this share of plans the load ends after ``_FEW`` operations, so later leaders only propose in old slots."""
_FEW = 12
_SAME_ROUND = 0.3
"""The share of plans in which the other leader misses the candidate's ballot, and takes the same round."""


def draws_second_try(plan: Plan) -> bool:
    return plan.cluster.deployment == "classic" and stream(f"{plan.seed}/tries again")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/resumed-election")
    plan = framed(seed, "resumed-election", replace(frame, deployment=frame.deployment or "classic"))
    plan = with_few_open_slots(plan, draw, frame, snapshots=(0,))
    duration_ns = frame.duration_ns or _TIMEOUTS * timeout_ns(plan)
    plan = replace(plan, cluster=replace(plan.cluster, proposers=2), duration_ns=duration_ns)
    if frame.limits is None:
        plan = frame.with_limits(plan, page_bytes=choice(draw, (256, 512, 4096)))
    if len(playing(plan.cluster, "proposer")) < 2:
        return plan
    leader, candidate = sample(draw, playing(plan.cluster, "proposer"), 2)
    voters = playing(plan.cluster, "acceptor")
    promiser = choice(draw, voters)
    prepare = f"first agent {candidate} prepare"
    lost_ns = timeouts(plan, draw, 5, 7)
    gone_ns = before_end(plan, timeouts(plan, draw, 1.0, 2.5))
    restarted = choice(draw, (leader, f"{leader},{promiser}"))
    others = [voter for voter in voters if voter not in (promiser, candidate)]
    faults = [
        campaign_first(plan, leader),
        # The candidate never hears the leader, and campaigns while that is down.
        drop_all(f"agent:{candidate}", 0, UNTIL_THE_END, "in", peer=leader),
        inject("kill", f"agent:{leader}", gone_ns, 3 * timeout_ns(plan)),
        # Only one promise reaches it. Meanwhile the leader returns and gets new votes.
        *(drop_all("it", prepare, lost_ns, "in", peer=voter) for voter in others),
        # The leader goes away, so the candidate's next attempt succeeds.
        inject("kill", f"agent:{restarted}", prepare, timeout_ns(plan), after_ns=lost_ns),
        inject("pause", f"agent:{leader}", prepare, UNTIL_THE_END, after_ns=lost_ns + 2 * timeout_ns(plan)),
    ]
    if frame.workload is None and draw() < _SHORT_LOAD:
        plan = replace(plan, workload=replace(plan.workload, operations=_FEW))
    if draw() < _SAME_ROUND:
        faults.append(drop_all(f"agent:{leader}", prepare, lost_ns, "in", peer=promiser))
        faults += [drop_all(f"agent:{voter}", prepare, lost_ns, "in", peer=candidate) for voter in others]
    return replace(plan, faults=tuple(faults))
