"""Only witness lost: the node that has learned the most passes on part of it, and fails permanently.

It is called the *informed* node.

The others must recover the compacted values from its snapshot or from their own votes. So the informed node is muted
just after it learns or compacts a value, while another node is partitioned. Later it helps elect a new leader, and at
that step it (or another needed node) goes down. Snapshots are frequent, hardly any log is kept, and the run ends soon
after.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import campaign_first
from harness.paxos.strategies.script import Faults, inject, pick_nodes
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, members
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import before_end, random_ordinal, timeouts
from nemesis.triggers import ordinal

# A tuple of options is sampled uniformly, so an option that is listed twice is twice as likely.
_RATES = (200.0, 400.0)
"""Client operations per second."""
_CLIENTS = (3, 8)
_SETTLE_RATE = 0.1
"""The share of the load that continues after the faults are healed."""
_SNAPSHOT_EVERY = (1, 2, 5, 10)
_KEEP_SLOTS = (0, 0, 1)
_WINDOWS = (4, 16)
_BATCH_COMMANDS = (1, 4)

_NOISE_PROBABILITY = 0.3
_ANY_LEADER_PROBABILITY = 0.3
"""In the other plans with co-located roles, the informed node campaigns first."""

# Ranges of time, in election timeouts.
_RUN_TIMEOUTS = (8.0, 14.0)
"""Enough for one scenario."""
_MUTED_TIMEOUTS = (1.0, 4.0)
_AWAY_START_TIMEOUTS = (0.5, 2.5)
_AWAY_TIMEOUTS = (2.0, 8.0)

_STEP_LIMITS = (5, 20, 60)
"""The informed node is muted at its n-th step of some kind, where n is at most one of these."""
_FIRST_REELECTION = 2
"""The first election only starts the cluster."""
_LAST_ELECTION = 3
_PROMISES_PER_ELECTION = 3
"""With three acceptors. In a larger cluster the failure comes sooner."""
_FAILURE_DELAY_LATENCIES = (0.0, 4.0)
"""The time from the trigger to the permanent failure, if there is any, in network latencies."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "only-witness-lost", frame)
    plan = _with_frequent_snapshots(plan, draw, frame)
    duration_ns = timeouts(plan, draw, *_RUN_TIMEOUTS)
    plan = replace(plan, duration_ns=frame.duration_ns or duration_ns, heal="majority")
    names = [name for name, role in members(plan.cluster) if role in ("replica", "acceptor", "learner")]
    informed, away, third = pick_nodes(draw, names, 3)
    faults = network_noise(plan, draw) if draw() < _NOISE_PROBABILITY else []
    informed_leads = draw() >= _ANY_LEADER_PROBABILITY
    if informed_leads and plan.cluster.deployment != "classic":
        faults.append(campaign_first(plan, informed))
    faults += _silence(plan, draw, informed, away)
    lost = choice(draw, (informed, informed, third))
    faults.append(_permanent_failure(plan, draw, lost))
    return replace(plan, faults=tuple(faults))


def _with_frequent_snapshots(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Choose a load and limits under which a value is compacted soon after it is chosen."""
    rate = choice(draw, _RATES)
    snapshot_every = choice(draw, _SNAPSHOT_EVERY)
    keep_slots = choice(draw, _KEEP_SLOTS)
    plan = frame.with_load(plan, clients=choice(draw, _CLIENTS), rate=rate, settle_rate=_SETTLE_RATE)
    window = choice(draw, _WINDOWS)
    batch = choice(draw, _BATCH_COMMANDS)
    return frame.with_limits(
        plan, snapshot_every=snapshot_every, keep_slots=keep_slots, window=window, batch_commands=batch
    )


def _silence(plan: Plan, draw: Draw, informed: str, away: str) -> Faults:
    """Silence the informed node from some step on. Another node is isolated at about the same time."""
    event = choice(draw, ("chosen", "snapshot", "cut", "applied"))
    trigger = f"{random_ordinal(draw, up_to_one_of=_STEP_LIMITS)} agent {informed} {event}"
    muted_ns = timeouts(plan, draw, *_MUTED_TIMEOUTS)
    away_start_ns = timeouts(plan, draw, *_AWAY_START_TIMEOUTS)
    shape = choice(draw, ("one_way", "one_way", "isolate"))
    away_ns = timeouts(plan, draw, *_AWAY_TIMEOUTS)
    yield inject("partition", f"agent:{informed}", trigger, muted_ns, shape=shape, direction="mute")
    yield inject("partition", f"agent:{away}", before_end(plan, away_start_ns), away_ns, shape="isolate")


def _permanent_failure(plan: Plan, draw: Draw, name: str) -> Fault:
    """Take the node down at the next leader's Prepare, promise or election."""
    event = choice(draw, ("leader", "leader", "leader", "prepare", "promised"))
    events_per_election = _PROMISES_PER_ELECTION if event == "promised" else 1
    occurrence = between(draw, _FIRST_REELECTION, _LAST_ELECTION * events_per_election)
    kind = choice(draw, ("kill", "kill", "pause", "partition"))
    delay_ns = spread(draw, plan.network.latency_ns, *_FAILURE_DELAY_LATENCIES)
    after_ns = choice(draw, (0, 0, delay_ns))
    return inject(kind, f"agent:{name}", f"{ordinal(occurrence)} {event}", UNTIL_THE_END, after_ns=after_ns)
