"""Crash in recovery: a bare quorum is left, its disks are slow, and the power fails.

With a minority down or partitioned, every vote counts. With slow syncs, some record is always unsynced. Duplicate requests are
answered from in-memory state. A crash then, and another during recovery, exposes replies sent too early and lost state.
"""

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice
from nemesis.faults import Fault, Parameter
from nemesis.plan import MILLISECOND, Plan, members
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import before_end, nth, random_length, timeouts
from nemesis.strategies.permanent_faults import permanent_fault

SHORTEST_NS = MILLISECOND
_MOMENTS = ("appended", "appended", "synced", "promised", "accepted", "sent_accepted", "chosen", "leader", "snapshot")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "crash-in-recovery", frame)
    plan = _few_in_flight(plan, draw, frame)
    faults = network_noise(plan, draw)
    at_ns = timeouts(plan, draw, 0.0, 2.0)
    while at_ns < plan.duration_ns:
        lasts_ns = timeouts(plan, draw, 3.0, 8.0)
        faults += _bare_quorum_period(plan, draw, at_ns, min(lasts_ns, plan.duration_ns - at_ns))
        at_ns += lasts_ns + timeouts(plan, draw, 0.5, 3.0)
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))


def _few_in_flight(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Often keep few commands in flight, because later syncs would hide that a record was not durable."""
    plan = frame.with_load(plan, clients=choice(draw, (1, 2, 3, 8)))
    return frame.with_limits(plan, window=choice(draw, (1, 1, 4, 16)))


def _bare_quorum_period(plan: Plan, draw: Draw, at_ns: int, lasts_ns: int) -> list[Fault]:
    slow: dict[str, Parameter] = {"delay_ns": timeouts(plan, draw, 0.05, 1.2)}
    probability, jitter_ns = round(0.2 + 0.7 * draw(), 2), timeouts(plan, draw, 0.0, 1.0)
    copies: dict[str, Parameter] = {"probability": probability, "jitter_ns": jitter_ns}
    away, slowed, duplicated = draw() < 0.8, draw() < 0.7, draw() < 0.5
    kind, target = choice(draw, ("kill", "pause", "partition")), choice(draw, ("all", "one", "leader", "majority"))
    faults = []
    if away:
        faults.append(Fault(kind, "minority", at_ns=at_ns, duration_ns=lasts_ns))
    if slowed:
        faults.append(Fault("slow_sync", target, at_ns=at_ns, duration_ns=lasts_ns, params=slow))
    if duplicated:
        faults.append(Fault("duplicate", "all", at_ns=at_ns, duration_ns=lasts_ns, params=copies))
    for _ in range(between(draw, 1, 4)):
        agent = choice(draw, [name for name, _ in members(plan.cluster)])
        faults += choice(draw, (_crash, _two_crashes))(plan, draw, agent, at_ns, lasts_ns)
    return faults


def _crash(plan: Plan, draw: Draw, agent: str, at_ns: int, lasts_ns: int) -> list[Fault]:
    """One crash, at a fixed time or just after some step of that node."""
    kind, target = choice(draw, ("kill", "power", "power")), choice(draw, (f"agent:{agent}", "leader", "all"))
    begin_ns = before_end(plan, at_ns + spread(draw, lasts_ns, 0.0, 1.0))
    after_ns = choice(draw, (0, timeouts(plan, draw, 0.0, 0.3)))
    trigger, length_ns = _moment(draw, agent, _MOMENTS), random_length(plan, draw, "power")
    params = _unsynced(draw)
    crash = Fault(kind, target, at_ns=begin_ns, duration_ns=length_ns, params=params if kind == "power" else {})
    if draw() < 0.5:
        crash = replace(crash, at_ns=None, trigger=trigger, after_ns=after_ns)
    return [crash]


def _two_crashes(plan: Plan, draw: Draw, agent: str, at_ns: int, lasts_ns: int) -> list[Fault]:
    """Kill the node with unsynced records, let it restart from the page cache, and then cut its power. Whatever it sent in
    between must have been durable."""
    trigger = _moment(draw, agent, ("appended", "appended", "accepted", "promised", "prepare", "snapshot", "installed"))
    again_ns = SHORTEST_NS + timeouts(plan, draw, 0.06, 1.2)
    first, second = choice(draw, ("kill", "kill", "power")), choice(draw, ("power", "power", "power", "kill"))
    target, crashes = f"agent:{agent}", []
    for kind, after_ns in ((first, 0), (second, again_ns)):
        params = _unsynced(draw) if kind == "power" else {}
        length_ns = SHORTEST_NS if after_ns == 0 else random_length(plan, draw, "power")
        crashes.append(Fault(kind, target, trigger=trigger, after_ns=after_ns, duration_ns=length_ns, params=params))
    return crashes


def _moment(draw: Draw, agent: str, events: tuple[str, ...]) -> str:
    return f"{nth(draw, 10, 60, 200)} agent {agent} {choice(draw, events)}"


def _unsynced(draw: Draw) -> dict[str, Parameter]:
    return {"unsynced": choice(draw, ("lost", "lost", "torn", "garbled", "scattered"))}
