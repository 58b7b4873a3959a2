"""Long promise: a lagging candidate needs many promise pages from a bare quorum, and is interrupted between them.

A long promise is sent in several messages (pages). Either the candidate stops receiving and resumes at its next ballot, or an
acceptor restarts or compacts its log. No spare acceptor can supply the missing pages.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import bare_quorum, campaign_first, force_election
from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, framed
from nemesis.strategies.moves import agents, before_end, hop, hops, timeout_ns, timeouts, with_few_open_slots

SHARE = 0.02
"""The share of the portfolio's plans that use this strategy."""
_TIMEOUTS = 10
"""The length of the scenario in election timeouts."""
_COMPACTS = 0.3
"""The share of the plans with co-located roles in which an acceptor compacts its log."""


def draws_long_promise(seed: int) -> bool:
    return stream(f"{seed}/has a long promise")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/long promise")
    plan = with_few_open_slots(framed(seed, "long_promise", frame), draw, frame, snapshots=(0,))
    limits = replace(plan.limits, page_bytes=choice(draw, (64, 256)), keep_slots=1000)
    cluster, duration_ns = replace(plan.cluster, proposers=2), frame.duration_ns or _TIMEOUTS * timeout_ns(plan)
    plan = replace(plan, cluster=cluster, duration_ns=duration_ns, limits=frame.limits or limits, heal="majority")
    if len(playing(plan.cluster, "acceptor")) < 3:
        return plan
    leader, candidate = sample(draw, playing(plan.cluster, "proposer"), 2)
    quorum = bare_quorum(plan, draw, candidate, (leader,))
    gone = sorted({leader, *playing(plan.cluster, "acceptor")} - {*quorum})
    gone_ns = before_end(plan, timeouts(plan, draw, 1.0, 2.0))
    prepare, after_ns = f"first agent {candidate} prepare", between(draw, 2, 8) * hop(plan)
    all_incoming: dict[str, Parameter] = {"probability": 1.0, "way": "in"}
    needed = choice(draw, [one for one in quorum if one != candidate])
    interruptions = (
        Fault("drop", "it", trigger=prepare, after_ns=after_ns, duration_ns=2 * timeout_ns(plan), params=all_incoming),
        Fault(choice(draw, ("kill", "power")), f"agent:{needed}", trigger=prepare, after_ns=after_ns),
    )
    faults = (
        campaign_first(plan, leader),
        Fault("partition", f"agent:{candidate}", at_ns=0, duration_ns=gone_ns + 2 * hop(plan)),
        Fault("kill", agents(gone), at_ns=gone_ns, duration_ns=-1),
        choice(draw, interruptions),
    )
    if frame.limits is None and plan.cluster.deployment == "collapsed" and draw() < _COMPACTS:
        limits = replace(limits, page_bytes=64, window=16, keep_slots=0, snapshot_every=between(draw, 8, 14))
        trigger = f"first agent {needed} snapshot"
        return replace(
            plan, limits=limits, faults=_compaction_between_pages(plan, draw, leader, candidate, quorum, trigger)
        )
    return replace(plan, faults=faults)


def _compaction_between_pages(
    plan: Plan, draw: Draw, leader: str, candidate: str, quorum: list[str], trigger: str
) -> tuple[Fault, ...]:
    """A candidate that never heard the leader campaigns while its quorum writes its first snapshots to slow disks, so its
    later requests concern compacted slots."""
    from_leader: dict[str, Parameter] = {"probability": 1.0, "way": "in", "peer": leader}
    slow: dict[str, Parameter] = {"delay_ns": hops(plan, draw, 2.0, 8.0)}
    others = ",".join(one for one in quorum if one != candidate)
    return (
        campaign_first(plan, leader),
        Fault("drop", f"agent:{candidate}", at_ns=0, duration_ns=plan.duration_ns, params=from_leader),
        Fault("kill", f"agent:{leader}", trigger=trigger, duration_ns=-1),
        Fault("slow_sync", f"agent:{others}", trigger=trigger, duration_ns=2 * timeout_ns(plan), params=slow),
        *force_election(plan, draw, candidate, quorum, trigger, hop(plan)),
    )
