"""Crash in recovery: a bare quorum is left, its disks are slow, and the power fails.

With a minority down or partitioned, every vote counts. With slow syncs, some record is always unsynced. Duplicate
requests are answered from in-memory state. A crash then, and another during recovery, exposes replies sent too early
and lost state.
"""

from harness.paxos.strategies.script import Faults, if_power, inject, random_unsynced, with_faults
from nemesis.draws import Draw, between, choice
from nemesis.plan import MILLISECOND, Plan, members
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import before_end, random_length, random_ordinal, timeouts

SHORTEST_NS = MILLISECOND
_MOMENTS = ("appended", "appended", "synced", "promised", "accepted", "sent_accepted", "chosen", "leader", "snapshot")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "crash-in-recovery", frame)
    # Often keep few commands in flight, because later syncs would hide that a record was not durable.
    plan = frame.with_load(plan, clients=choice(draw, (1, 2, 3, 8)))
    plan = frame.with_limits(plan, window=choice(draw, (1, 1, 4, 16)))
    faults = network_noise(plan, draw)
    at_ns = timeouts(plan, draw, 0.0, 2.0)
    while at_ns < plan.duration_ns:
        lasts_ns = timeouts(plan, draw, 3.0, 8.0)
        faults += _bare_quorum_period(plan, draw, at_ns, min(lasts_ns, plan.duration_ns - at_ns))
        at_ns += lasts_ns + timeouts(plan, draw, 0.5, 3.0)
    return with_faults(plan, draw, faults)


def _bare_quorum_period(plan: Plan, draw: Draw, at_ns: int, lasts_ns: int) -> Faults:
    slow_ns = timeouts(plan, draw, 0.05, 1.2)
    probability = round(0.2 + 0.7 * draw(), 2)
    jitter_ns = timeouts(plan, draw, 0.0, 1.0)
    away = draw() < 0.8
    slowed = draw() < 0.7
    duplicated = draw() < 0.5
    kind = choice(draw, ("kill", "pause", "partition"))
    target = choice(draw, ("all", "one", "leader", "majority"))
    if away:
        yield inject(kind, "minority", at_ns, lasts_ns)
    if slowed:
        yield inject("slow_sync", target, at_ns, lasts_ns, delay_ns=slow_ns)
    if duplicated:
        yield inject("duplicate", "all", at_ns, lasts_ns, probability=probability, jitter_ns=jitter_ns)
    for _ in range(between(draw, 1, 4)):
        agent = choice(draw, [name for name, _ in members(plan.cluster)])
        yield from choice(draw, (_crash, _two_crashes))(plan, draw, agent, at_ns, lasts_ns)


def _crash(plan: Plan, draw: Draw, agent: str, at_ns: int, lasts_ns: int) -> Faults:
    """One crash, at a fixed time or just after some step of that node."""
    kind = choice(draw, ("kill", "power", "power"))
    target = choice(draw, (f"agent:{agent}", "leader", "all"))
    begin_ns = before_end(plan, at_ns + spread(draw, lasts_ns, 0.0, 1.0))
    after_ns = choice(draw, (0, timeouts(plan, draw, 0.0, 0.3)))
    trigger = _moment(draw, agent, _MOMENTS)
    length_ns = random_length(plan, draw, "power")
    params = if_power(kind, random_unsynced(draw))
    start, after_ns = (trigger, after_ns) if draw() < 0.5 else (begin_ns, 0)
    yield inject(kind, target, start, length_ns, after_ns=after_ns, **params)


def _two_crashes(plan: Plan, draw: Draw, agent: str, at_ns: int, lasts_ns: int) -> Faults:
    """Kill the node with unsynced records, let it restart from the page cache, and then cut its power.

    Whatever it sent in between must have been durable.
    """
    trigger = _moment(draw, agent, ("appended", "appended", "accepted", "promised", "prepare", "snapshot", "installed"))
    again_ns = SHORTEST_NS + timeouts(plan, draw, 0.06, 1.2)
    first = choice(draw, ("kill", "kill", "power"))
    second = choice(draw, ("power", "power", "power", "kill"))
    for kind, after_ns in ((first, 0), (second, again_ns)):
        params = {"unsynced": random_unsynced(draw)} if kind == "power" else {}
        length_ns = SHORTEST_NS if after_ns == 0 else random_length(plan, draw, "power")
        yield inject(kind, f"agent:{agent}", trigger, length_ns, after_ns=after_ns, **params)


def _moment(draw: Draw, agent: str, events: tuple[str, ...]) -> str:
    occurrence = random_ordinal(draw, up_to_one_of=(10, 60, 200))
    return f"{occurrence} agent {agent} {choice(draw, events)}"
