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
from nemesis.strategies.moves import before_end, nth, timeouts
from nemesis.triggers import ordinal

_RUN = (8.0, 14.0)
"""Length of a run in election timeouts: enough for one scenario."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "only-witness-lost", frame)
    rate = choice(draw, (200.0, 400.0))
    every = choice(draw, (1, 2, 5, 10))
    kept = choice(draw, (0, 0, 1))
    plan = frame.with_load(plan, clients=choice(draw, (3, 8)), rate=rate, settle_rate=0.1)
    window = choice(draw, (4, 16))
    batch = choice(draw, (1, 4))
    plan = frame.with_limits(plan, snapshot_every=every, keep_slots=kept, window=window, batch_commands=batch)
    duration_ns = timeouts(plan, draw, *_RUN)
    plan = replace(plan, duration_ns=frame.duration_ns or duration_ns, heal="majority")
    names = [name for name, role in members(plan.cluster) if role in ("replica", "acceptor", "learner")]
    informed, away, third = pick_nodes(draw, names, 3)
    faults = network_noise(plan, draw) if draw() < 0.3 else []
    if draw() >= 0.3 and plan.cluster.deployment != "classic":
        faults.append(campaign_first(plan, informed))
    faults += _silence(plan, draw, informed, away)
    faults.append(_permanent_failure(plan, draw, choice(draw, (informed, informed, third))))
    return replace(plan, faults=tuple(faults))


def _silence(plan: Plan, draw: Draw, informed: str, away: str) -> Faults:
    """Silence the informed node from some step on. Another node is isolated at about the same time."""
    event = choice(draw, ("chosen", "snapshot", "cut", "applied"))
    trigger = f"{nth(draw, 5, 20, 60)} agent {informed} {event}"
    lasts_ns = timeouts(plan, draw, 1.0, 4.0)
    before_ns = timeouts(plan, draw, 0.5, 2.5)
    shape = choice(draw, ("one_way", "one_way", "isolate"))
    length_ns = timeouts(plan, draw, 2.0, 8.0)
    yield inject("partition", f"agent:{informed}", trigger, lasts_ns, shape=shape, direction="mute")
    yield inject("partition", f"agent:{away}", before_end(plan, before_ns), length_ns, shape="isolate")


def _permanent_failure(plan: Plan, draw: Draw, name: str) -> Fault:
    """Take the node down at the next leader's Prepare, promise or election."""
    event = choice(draw, ("leader", "leader", "leader", "prepare", "promised"))
    latest = 9 if event == "promised" else 3  # each election has several promises
    trigger = f"{ordinal(between(draw, 2, latest))} {event}"
    kind = choice(draw, ("kill", "kill", "pause", "partition"))
    after_ns = choice(draw, (0, 0, spread(draw, plan.network.latency_ns, 0.0, 4.0)))
    return inject(kind, f"agent:{name}", trigger, UNTIL_THE_END, after_ns=after_ns)
