"""Leader behind compaction: the next leader lacks chosen values that are in a snapshot.

The node with that snapshot is the *informed* one.

The others know those values only as votes. Either the informed node's messages are lost after it learns them, or the
next leader is partitioned. Then one of four things happens:

* The informed node misses the new leader's Prepare, votes in the new ballot for a slot that its snapshot covers,
  and crashes.
* The informed node misses the Prepare, and replies to an Accept that the slot is compacted.
  The leader must give up that slot.
* The informed node reports its compaction, and fails before it can pass on the values.
* The informed node stays up. The leader must not assume that the slots after the last reported vote are free.

There are few commands, and snapshots every few slots. With separate roles the informed node does not vote, so a random
acceptor takes its part as the ``voter``.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import campaign_first, force_election
from harness.paxos.strategies.script import Faults, drop_all, inject, pick_nodes
from nemesis.draws import Draw, choice, sample
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import MILLISECOND, Plan, playing
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import DOWN_NS, agents, hop, hops, random_ordinal, timeouts, with_random_duration

_RUN = (5.0, 9.0)
"""Length of a run in election timeouts: enough for one scenario."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "leader-behind-compaction", frame)
    # Each scenario comes with the number of slots that a node keeps in its log after a snapshot.
    scenarios = [(_vote_under_snapshot, 100), (_informed_fails, 0), (_informed_stays, 0)]
    if plan.cluster.deployment == "collapsed":  # separate acceptors compact only what learners have snapshotted
        scenarios.append((_reports_compacted_slot, 0))
    scenario, kept = choice(draw, scenarios)
    kept = choice(draw, (kept, kept, kept, 1))
    plan = _small_snapshots(plan, draw, frame, kept)
    informed, leader = pick_nodes(draw, playing(plan.cluster, "proposer"), 2)
    faults = [campaign_first(plan, informed), *scenario(plan, draw, informed, leader)]
    return replace(plan, faults=tuple(faults))


def _small_snapshots(plan: Plan, draw: Draw, frame: Frame, kept: int) -> Plan:
    clients = choice(draw, (1, 1, 2, 4))
    rate = choice(draw, (30.0, 60.0, 120.0))
    plan = frame.with_load(plan, clients=clients, rate=rate, settle_rate=max(0.1, 10.0 / rate))
    every = choice(draw, (1, 1, 2, 3))
    window = choice(draw, (1, 1, 2, 16))
    batch = choice(draw, (1, 4))
    plan = frame.with_limits(plan, snapshot_every=every, keep_slots=kept, window=window, batch_commands=batch)
    plan = frame.with_timing(plan, retransmit_ns=choice(draw, (40, 150)) * MILLISECOND)
    plan = with_random_duration(plan, draw, frame, *_RUN)
    return replace(plan, heal=choice(draw, ("majority", "majority", plan.heal)))


def _others(plan: Plan, draw: Draw, *without: str) -> list[str]:
    """The other voters, in random order."""
    voters = [name for name in playing(plan.cluster, "acceptor") if name not in without]
    return sample(draw, voters, len(voters))


def _voters_needed(plan: Plan, leader: str) -> int:
    """How many votes the next leader needs, not counting its own."""
    voters = playing(plan.cluster, "acceptor")
    majority = len(voters) // 2 + 1
    return majority - 1 if leader in voters else majority


def _cut_off(names: list[str], trigger: str, after_ns: int, lasts_ns: int) -> Faults:
    if names:
        yield inject("partition", agents(names), trigger, lasts_ns, after_ns=after_ns, shape="isolate")


def _mute(name: str, trigger: str, lasts_ns: int) -> Fault:
    return inject("partition", f"agent:{name}", trigger, lasts_ns, shape="one_way", direction="mute")


def _vote_under_snapshot(plan: Plan, draw: Draw, informed: str, leader: str) -> Faults:
    """The informed node misses the Prepare, votes for slots that its snapshot covers, and crashes."""
    event = choice(draw, ("chosen", "chosen", "applied"))
    occurrence = random_ordinal(draw, up_to_one_of=(4, 12))
    trigger = f"{occurrence} agent {informed} {event}"
    others = _others(plan, draw, informed, leader)
    voter = informed if plan.cluster.deployment == "collapsed" else others.pop()
    election_ns = hops(plan, draw, 3.0, 8.0)
    silent_ns = election_ns + hops(plan, draw, 2.0, 6.0)
    lost_ns = hops(plan, draw, 0.5, 2.5)
    after_ns = hops(plan, draw, 0.3, 4.0)
    kind = choice(draw, ("kill", "kill", "power"))
    elected = f"first agent {leader} leader"
    yield _mute(informed, trigger, silent_ns)
    yield from force_election(plan, draw, leader, others[: _voters_needed(plan, leader)], trigger, election_ns)
    yield drop_all(f"agent:{leader}", f"first agent {leader} prepare", lost_ns, "out", peer=voter)
    yield inject(kind, f"agent:{voter}", elected, DOWN_NS, after_ns=after_ns)


def _reports_compacted_slot(plan: Plan, draw: Draw, informed: str, leader: str) -> Faults:
    """The informed node misses the Prepare, and answers Truncated while other votes wait for slow disks."""
    occurrence = random_ordinal(draw, up_to_one_of=(4, 12))
    trigger = f"{occurrence} agent {informed} {choice(draw, ('applied', 'snapshot'))}"
    others = _others(plan, draw, informed, leader)
    election_ns = hops(plan, draw, 3.0, 8.0)
    delay_ns = hops(plan, draw, 1.0, 8.0)
    lost_ns = hops(plan, draw, 0.5, 2.0)
    slow_ns = hops(plan, draw, 8.0, 20.0)
    yield _mute(informed, trigger, election_ns + hops(plan, draw, 1.0, 4.0))
    yield from force_election(plan, draw, leader, others[: _voters_needed(plan, leader)], trigger, election_ns)
    yield drop_all(f"agent:{leader}", f"first agent {leader} prepare", lost_ns, "out", peer=informed)
    yield inject("slow_sync", agents([leader, *others]), f"first agent {leader} leader", slow_ns, delay_ns=delay_ns)


def _informed_fails(plan: Plan, draw: Draw, informed: str, leader: str) -> Faults:
    """The informed node is muted until it has compacted values that only it knows.

    It then votes for the next leader, and dies.
    """
    event = choice(draw, ("chosen", "chosen", "applied", "snapshot"))
    occurrence = random_ordinal(draw, up_to_one_of=(4, 12))
    trigger = f"{occurrence} agent {informed} {event}"
    others = _others(plan, draw, informed, leader)
    voter = informed if plan.cluster.deployment == "collapsed" else others.pop()
    silent_ns = hops(plan, draw, 3.0, 10.0)
    quorum = [voter, *others[: _voters_needed(plan, leader) - 1]]
    rest = others[_voters_needed(plan, leader) - 1 :]
    kind = choice(draw, ("kill", "pause", "partition"))
    after_ns = choice(draw, (0, 0, hops(plan, draw, 0.0, 2.0)))
    yield _mute(informed, trigger, silent_ns)
    yield from _cut_off(rest, trigger, max(0, silent_ns - hop(plan)), hops(plan, draw, 5.0, 15.0))
    yield from force_election(plan, draw, leader, quorum, trigger, silent_ns)
    yield inject(kind, f"agent:{voter}", f"first agent {leader} leader", UNTIL_THE_END, after_ns=after_ns)


def _informed_stays(plan: Plan, draw: Draw, informed: str, leader: str) -> Faults:
    """The next leader is partitioned while the others choose and compact values.

    Then the informed node helps elect it.
    """
    absent = leader if plan.cluster.deployment == "collapsed" else choice(draw, _others(plan, draw))
    occurrence = random_ordinal(draw, up_to_one_of=(4, 12))
    trigger = f"{occurrence} agent {absent} accepted"
    others = sorted(_others(plan, draw, leader, absent), key=lambda name: name != informed)
    away_ns = hops(plan, draw, 2.0, 4.0) + timeouts(plan, draw, 0.0, 0.8)
    preferred = list(others)  # the informed node comes first, and the absent one second
    if absent != leader:
        preferred.insert(1, absent)
    quorum = preferred[: _voters_needed(plan, leader)]
    rest = [name for name in others if name not in quorum]
    yield from _cut_off([absent], trigger, 0, away_ns)
    yield from _cut_off(rest, trigger, away_ns, hops(plan, draw, 5.0, 15.0))
    yield from force_election(plan, draw, leader, quorum, trigger, away_ns + hops(plan, draw, 0.0, 1.0))
