"""Long promise: a lagging candidate needs many promise pages from a bare quorum, and is interrupted between them.

A long promise is sent in several messages (pages). Either the candidate stops receiving and resumes at its next ballot,
or an acceptor restarts or compacts its log. No spare acceptor can supply the missing pages.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import bare_quorum, campaign_first, force_election
from harness.paxos.strategies.script import Faults, drop_all, inject
from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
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
    # Small pages and a log that is never compacted make the promise long.
    plan = with_few_open_slots(framed(seed, "long_promise", frame), draw, frame, snapshots=(0,))
    limits = replace(plan.limits, page_bytes=choice(draw, (64, 256)), keep_slots=1000)
    cluster = replace(plan.cluster, proposers=2)
    duration_ns = frame.duration_ns or _TIMEOUTS * timeout_ns(plan)
    plan = replace(plan, cluster=cluster, duration_ns=duration_ns, limits=frame.limits or limits, heal="majority")
    if len(playing(plan.cluster, "acceptor")) < 3:
        return plan
    leader, candidate = sample(draw, playing(plan.cluster, "proposer"), 2)
    quorum = bare_quorum(plan, draw, candidate, (leader,))
    gone = sorted({leader, *playing(plan.cluster, "acceptor")} - {*quorum})
    gone_ns = before_end(plan, timeouts(plan, draw, 1.0, 2.0))
    # A few message delays (hops) after its first Prepare, the candidate ("it") goes deaf, or a needed voter restarts.
    prepare = f"first agent {candidate} prepare"
    after_ns = between(draw, 2, 8) * hop(plan)
    needed = choice(draw, [voter for voter in quorum if voter != candidate])
    interruptions = (
        inject("drop", "it", prepare, 2 * timeout_ns(plan), after_ns=after_ns, probability=1.0, way="in"),
        inject(choice(draw, ("kill", "power")), f"agent:{needed}", prepare, after_ns=after_ns),
    )
    # The candidate misses all that the leader decides, and returns just after the agents outside its quorum have died.
    faults: tuple[Fault, ...] = (
        campaign_first(plan, leader),
        inject("partition", f"agent:{candidate}", 0, gone_ns + 2 * hop(plan)),
        inject("kill", agents(gone), gone_ns, UNTIL_THE_END),
        choice(draw, interruptions),
    )
    # The other variant replaces those faults. Choosing it any earlier would change the plan of every seed.
    if frame.limits is None and plan.cluster.deployment == "collapsed" and draw() < _COMPACTS:
        limits = replace(limits, page_bytes=64, window=16, keep_slots=0, snapshot_every=between(draw, 8, 14))
        trigger = f"first agent {needed} snapshot"
        faults = tuple(_compaction_between_pages(plan, draw, leader, candidate, quorum, trigger))
        plan = replace(plan, limits=limits)
    return replace(plan, faults=faults)


def _compaction_between_pages(
    plan: Plan, draw: Draw, leader: str, candidate: str, quorum: list[str], trigger: str
) -> Faults:
    """A candidate that never heard the leader campaigns while its quorum writes its first snapshots to slow disks.

    Its later requests therefore concern compacted slots.
    """
    others = agents(voter for voter in quorum if voter != candidate)
    yield campaign_first(plan, leader)
    yield drop_all(f"agent:{candidate}", 0, plan.duration_ns, "in", peer=leader)
    yield inject("kill", f"agent:{leader}", trigger, UNTIL_THE_END)
    yield inject("slow_sync", others, trigger, 2 * timeout_ns(plan), delay_ns=hops(plan, draw, 2.0, 8.0))
    yield from force_election(plan, draw, candidate, quorum, trigger, hop(plan))
