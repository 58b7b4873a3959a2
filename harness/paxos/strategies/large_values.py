"""Large values: a few values so large that every byte limit is reached, with one fault scenario for each limit.

After a few writes, snapshots are written and sent in pieces, batches and the window are full, and client sessions evict
cached results. Unlike in ``sizes.py``, processing and transfer take no time, so a few hundred commands are enough.
"""

from msgspec.structs import replace

from harness.paxos.strategies.checksums import can_compare
from harness.paxos.strategies.script import Faults, drop_all, inject
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Limits, Plan, Workload, playing
from nemesis.strategies.frame import Frame, framed, settle_share, spread
from nemesis.strategies.moves import agents, hop, hops, timeout_ns, timeouts
from nemesis.triggers import ordinal

SHARE = 0.04
"""The share of the portfolio's plans that use this strategy."""
_TIMEOUTS = 18
"""The length of a scenario in election timeouts. The leader stops waiting for a silent learner after ten timeouts."""
_LAST_CRASHED_SNAPSHOT = 15
_MIXES = (
    {"read": 0.2, "write": 0.4, "cas": 0.4},
    {"read": 0.1, "write": 0.3, "cas": 0.1, "delete": 0.1, "append": 0.3, "counter": 0.1},
)


def draws_heavy(seed: int, frame: Frame) -> bool:
    """Whether the portfolio uses this strategy for the seed.

    It never does if the caller fixed the load or the limits.
    """
    return frame.workload is None and frame.limits is None and stream(f"{seed}/is heavy")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/large-values")
    plan = framed(seed, "large-values", frame)
    rate = choice(draw, (60.0, 120.0))
    keys, value_bytes = choice(draw, ((8, 65_536), (20, 30_000), (40, 30_000)))
    settle_rate = choice(draw, (settle_share(rate), settle_share(rate), 1.0))
    mix = choice(stream(f"{seed}/large-values mix"), _MIXES)
    workload = Workload(clients=8, rate=rate, settle_rate=settle_rate, keys=keys, mix=mix, value_bytes=value_bytes)
    limits = Limits(
        window=choice(draw, (1, 2, 16)),
        snapshot_every=choice(draw, (2, 5, 10)),
        keep_slots=choice(draw, (0, 10)),
        max_sessions=32,
        checksum_every=choice(draw, (0, 3)) if can_compare(plan) else 0,
    )
    plan = replace(
        plan,
        duration_ns=frame.duration_ns or _TIMEOUTS * timeout_ns(plan),
        workload=frame.workload or workload,
        limits=frame.limits or limits,
        client_links_faulty=frame.client_links_faulty is not False,
    )
    scenarios = [_full_window, _crashes_between_pieces, _sender_fails, _answers_lost]
    if plan.cluster.deployment == "classic":
        scenarios += [_learners_away, _learners_away, _learners_restart, _learners_restart]
    scenario = choice(draw, scenarios)
    if scenario is _sender_fails and len(playing(plan.cluster, "learner")) < 3:
        plan = replace(plan, heal="all")  # only the sender's disk may have the compacted slots
    faults = scenario(plan, draw)
    return replace(plan, faults=tuple(fault for fault in faults if (fault.at_ns or 0) < plan.duration_ns))


def _full_window(plan: Plan, draw: Draw) -> Faults:
    """The leader's Accepts or their votes are lost until its window is full, perhaps until it steps down."""
    at_ns = 2 * timeout_ns(plan)
    while at_ns < plan.duration_ns:
        way = choice(draw, ("in", "out"))
        most_timeouts = choice(draw, (0.7, 1.5))
        length_ns = timeouts(plan, draw, 0.3, most_timeouts)
        yield drop_all("others", at_ns, length_ns, way)
        at_ns += length_ns + timeouts(plan, draw, 1.0, 4.0)


def _crashes_between_pieces(plan: Plan, draw: Draw) -> Faults:
    """A node crashes a few syncs after each snapshot begins."""
    sync_ns = plan.disk.sync_ns + plan.disk.jitter_ns
    first_snapshot = between(draw, 2, 5)
    for count in range(first_snapshot, _LAST_CRASHED_SNAPSHOT + 1):
        kind = choice(draw, ("kill", "power"))
        after_ns = spread(draw, sync_ns, 0, 9)
        yield inject(kind, "it", f"{ordinal(count)} snapshot", after_ns=after_ns)


def _sender_fails(plan: Plan, draw: Draw) -> Faults:
    """A returning learner needs a snapshot, and its peer fails after a few round trips."""
    learners = playing(plan.cluster, "learner")
    away = f"agent:{choice(draw, learners)}"
    back_ns = spread(draw, plan.duration_ns, 0.5, 0.7)
    sender = "leader" if plan.cluster.deployment == "collapsed" else "role:learner"
    gone_ns = back_ns + spread(draw, timeout_ns(plan) + 4 * hop(plan), 0.5, 0.9)
    yield inject("kill", away, 0, back_ns)
    yield inject("delay", away, back_ns, 2 * timeout_ns(plan), delay_ns=timeout_ns(plan) // 4, way="out")
    yield inject("kill", sender, gone_ns, UNTIL_THE_END)


def _answers_lost(plan: Plan, draw: Draw) -> Faults:
    """Clients ask again for results that their sessions may have evicted from the cache."""
    if not plan.client_links_faulty:
        return _full_window(plan, draw)
    return [inject("drop", "all", 0, UNTIL_THE_END, probability=choice(draw, (0.4, 0.6)), peer="clients", way="out")]


def _learners_away(plan: Plan, draw: Draw) -> Faults:
    """Learners are down or partitioned for so long that the leader compacts the log without them."""
    learner = f"agent:{choice(draw, playing(plan.cluster, 'learner'))}"
    early_ns = timeouts(plan, draw, 2, 3)
    late_ns = timeouts(plan, draw, 3, 6)
    all_learners = agents(playing(plan.cluster, "learner"))
    gone, at_ns = choice(draw, ((all_learners, late_ns), (learner, early_ns), (learner, 0)))
    return [inject(choice(draw, ("kill", "partition")), gone, at_ns, UNTIL_THE_END)]


def _learners_restart(plan: Plan, draw: Draw) -> Faults:
    """A new leader skips the slots that the learners have applied, and then they restart from their snapshots."""
    yield inject("kill", "leader", spread(draw, plan.duration_ns, 0.15, 0.6), timeout_ns(plan))
    yield inject("kill", agents(playing(plan.cluster, "learner")), "2nd leader", after_ns=hops(plan, draw, 0, 4))
