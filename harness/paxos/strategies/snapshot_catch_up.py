"""Snapshot catch-up: a node falls behind the others' compaction, and is disturbed while it catches up.

Snapshots are frequent and pages small, so catching up takes many messages. These are lost, delayed and duplicated; the
sender changes or crashes; and the node loses power just after installing its new state.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, inject, with_faults
from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault
from nemesis.plan import Plan, members
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import random_fault, timeouts
from nemesis.triggers import ordinal


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "snapshot-catch-up", frame)
    every = choice(draw, (1, 5, 10, 20))
    kept = choice(draw, (0, 1, 2, 10))
    page = choice(draw, (64, 512, 512, 4096))
    plan = frame.with_limits(plan, snapshot_every=every, keep_slots=kept, page_bytes=page)
    named = [f"agent:{name}" for name, role in members(plan.cluster) if role != "proposer"]
    victims = (*named, "leader", "leader") if plan.cluster.deployment == "collapsed" else named
    same_victim = draw() < 0.5
    victim = choice(draw, victims)
    faults = network_noise(plan, draw)
    at_ns = timeouts(plan, draw, 1.0, 3.0)
    while at_ns < plan.duration_ns:
        away_ns = timeouts(plan, draw, 1.0, 5.0)
        faults += _absence(plan, draw, victim, at_ns, away_ns)
        at_ns += away_ns
        faults += _faults_during_catch_up(plan, draw, victim, at_ns)
        at_ns += timeouts(plan, draw, 0.5, 3.0)
        victim = victim if same_victim else choice(draw, victims)
    return with_faults(plan, draw, faults)


def _absence(plan: Plan, draw: Draw, victim: str, at_ns: int, away_ns: int) -> list[Fault]:
    """The node is down, or hears only some messages.

    If it was the leader, it is left with votes that no other node has.
    """
    kind = choice(draw, ("partition", "partition", "drop", "delay", "kill", "pause", "power"))
    params: dict[str, Params] = {
        "partition": {"shape": choice(draw, ("isolate", "one_way")), "direction": "deaf"},
        "drop": {"probability": round(0.4 + 0.6 * draw(), 2), "way": choice(draw, ("in", "both"))},
        "delay": {"delay_ns": timeouts(plan, draw, 0.3, 3.0), "jitter_ns": timeouts(plan, draw, 0.0, 2.0)},
    }
    return [inject(kind, victim, at_ns, away_ns, **params.get(kind, {}))]


def _faults_during_catch_up(plan: Plan, draw: Draw, victim: str, at_ns: int) -> Faults:
    if at_ns < plan.duration_ns and draw() < 0.3:
        # Answers take longer than the victim's timeout, so it asks another peer, and both send their snapshots.
        retransmit_ns = plan.timing.retransmit_ns
        yield inject(
            "delay", victim, at_ns, 3 * retransmit_ns, delay_ns=spread(draw, retransmit_ns, 0.4, 1.5), way="in"
        )
    if at_ns < plan.duration_ns and draw() < 0.7:
        kind = choice(draw, ("drop", "duplicate", "reorder", "delay", "slow_sync"))
        yield replace(random_fault(plan, draw, kind, at_ns), target="all" if victim == "leader" else victim)
    if draw() < 0.6:
        who = "any" if victim == "leader" else f"agent {victim.removeprefix('agent:')}"
        moment = choice(draw, ("installed", "installed", "snapshot", "cut"))
        trigger = f"{ordinal(between(draw, 1, 4))} {who} {moment}"
        kind = choice(draw, ("power", "power", "kill"))
        after_ns = choice(draw, (0, timeouts(plan, draw, 0.0, 0.3)))
        params = {"unsynced": choice(draw, ("lost", "torn"))} if kind == "power" else {}
        yield inject(kind, "it", trigger, timeouts(plan, draw, 0.1, 1.0), after_ns=after_ns, **params)
    if at_ns < plan.duration_ns and draw() < 0.5:
        yield random_fault(plan, draw, choice(draw, ("kill", "pause", "partition", "power", "clock_jump")), at_ns, 1.0)
