"""Random faults and small groups of faults, from which strategies build plans."""

from collections.abc import Iterable

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, weighted
from nemesis.faults import KINDS, Fault, Parameter, Trait, has_trait
from nemesis.plan import MILLISECOND, SECOND, Network, Plan, Timing, playing
from nemesis.strategies.frame import Frame, slowest_slot_ns, spread, stepped
from nemesis.triggers import ordinal

KINDS_AND_WEIGHTS: dict[str, float] = {
    "kill": 3.0,
    "pause": 3.0,
    "power": 3.0,
    "partition": 3.0,
    "delay": 2.0,
    "drop": 2.0,
    "reorder": 2.0,
    "duplicate": 1.0,
    "stutter": 1.0,
    "slow_sync": 1.0,
    "throttle": 0.5,
    "sync_error": 1.0,
    "disk_full": 1.0,
    "clock_jump": 0.5,
    "clock_drift": 0.3,
}
"""The kinds of fault in random plans.

``corrupt`` is left out because a node with a damaged log stops for good, and ``hog`` because in virtual time it equals
``stutter``.
"""

_TARGETS: dict[str, float] = {
    "one": 3.5,
    "leader": 2.5,
    "minority": 1.5,
    "majority": 1.0,
    "all": 0.5,
    "others": 0.5,
    "role": 0.5,
}


DOWN_NS = MILLISECOND
BACK_NS = 6 * MILLISECOND
"""The time from a short crash until the node works again: ``DOWN_NS`` plus a restart."""


def timeout_ns(plan: Plan) -> int:
    return plan.timing.election_timeout_ns


def hop(plan: Plan) -> int:
    """One "hop": roughly the time of one message plus one sync."""
    return plan.network.latency_ns + plan.network.jitter_ns // 2 + plan.disk.sync_ns


def timeouts(plan: Plan, draw: Draw, fewest: float, most: float) -> int:
    """A random time, between two numbers of election timeouts."""
    return spread(draw, timeout_ns(plan), fewest, most)


def hops(plan: Plan, draw: Draw, fewest: float, most: float) -> int:
    """A random time, between two numbers of hops."""
    return spread(draw, hop(plan), fewest, most)


def before_end(plan: Plan, at_ns: int) -> int:
    """Clamp ``at_ns`` to the last moment at which a fault may start."""
    return min(at_ns, plan.duration_ns - 1)


def random_ordinal(draw: Draw, *, up_to_one_of: tuple[int, ...]) -> str:
    """An ordinal for a trigger, such as "3rd". With several upper bounds, early ones are likelier."""
    upper_bound = choice(draw, up_to_one_of)
    return ordinal(between(draw, 1, upper_bound))


def agents(names: Iterable[str]) -> str:
    """The target that selects these nodes."""
    return f"agent:{','.join(names)}"


def with_random_duration(plan: Plan, draw: Draw, frame: Frame, fewest: float, most: float) -> Plan:
    """Make the run last between two numbers of election timeouts, unless the caller has fixed its duration."""
    return replace(plan, duration_ns=frame.duration_ns or timeouts(plan, draw, fewest, most))


def client_timing(plan: Plan, retry_ns: int, patience_ns: int) -> Timing:
    """The plan's timing with clients that retry and time out after these times.

    The timeout is raised if necessary, so that a client can try every server, open a session and execute a command.
    """
    least_ns = len(playing(plan.cluster, "proposer")) * retry_ns + 4 * slowest_slot_ns(plan)
    return replace(plan.timing, client_retry_ns=retry_ns, operation_timeout_ns=max(patience_ns, least_ns))


def with_contended_slots(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Choose a load that makes slots contended.

    It has either few commands, so that several ballots compete for one slot, or many one-command slots in flight, so
    that a deposed leader leaves gaps in the log.
    """
    light = draw() < 0.4
    clients = choice(draw, (1, 2, 3))
    rate = choice(draw, (30.0, 60.0, 100.0))
    if light:
        return frame.with_load(plan, clients=clients, rate=rate)
    plan = frame.with_load(plan, clients=8, rate=choice(draw, (200.0, 400.0)))
    return frame.with_limits(plan, window=16, batch_commands=1)


def with_few_open_slots(plan: Plan, draw: Draw, frame: Frame, snapshots: tuple[int, ...]) -> Plan:
    """Keep a few one-command slots in flight, which is enough for a gap in the log.

    Messages are fast compared with the election timeout, so that the strategy's chosen candidate wins. ``snapshots``:
    the choices for ``snapshot_every``.
    """
    plan = frame.with_load(plan, clients=choice(draw, (4, 6, 8)), rate=choice(draw, (200.0, 400.0)), settle_rate=0.1)
    every = choice(draw, snapshots)
    window = choice(draw, (2, 2, 3, 4))
    plan = frame.with_limits(plan, window=window, batch_commands=1, snapshot_every=every, keep_slots=0)
    plan = frame.with_timing(plan, retransmit_ns=choice(draw, (40, 150, 150)) * MILLISECOND)
    network = Network(latency_ns=choice(draw, (200, 1000, 1000)) * 1000, jitter_ns=choice(draw, (100, 1000)) * 1000)
    return replace(plan, network=network, disk=replace(plan.disk, sync_ns=500_000, jitter_ns=500_000))


def perhaps_short_logs(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Sometimes compact logs aggressively, so that a new leader often has to fetch slots that it knows are chosen."""
    every = choice(draw, (2, 3, 5))
    if draw() < 0.3:
        return frame.with_limits(plan, snapshot_every=every, keep_slots=0, window=16)
    return plan


def random_target(plan: Plan, draw: Draw) -> str:
    target = weighted(draw, _TARGETS)
    roles = ("proposer", "acceptor", "learner") if plan.cluster.deployment == "classic" else ("replica",)
    role = choice(draw, roles)
    return f"role:{role}" if target == "role" else target


def random_length(plan: Plan, draw: Draw, kind: str, longest: float = 3.0) -> int:
    """A fault's duration: usually below one election timeout, sometimes up to ``longest`` timeouts.

    A killed node may restart at once. Link faults last a few heartbeats at least, so that they affect a message.
    """
    scale = choice(draw, (0.3, 1.0, 1.0, longest))
    shortest = max(0.1 * scale, 0.3) if KINDS[kind].device == "link" else 0.1 * scale
    length = timeouts(plan, draw, shortest, max(scale, shortest))
    return 0 if draw() < 0.15 and has_trait(kind, Trait.CRASHES) else length


def random_params(plan: Plan, draw: Draw, kind: str) -> dict[str, Parameter]:
    """Parameters for one fault of that kind; those left out keep their defaults."""
    timeout = timeout_ns(plan)
    match kind:
        case "stutter":
            return {"running": round(0.05 + 0.55 * draw(), 2), "period_ns": spread(draw, timeout, 0.05, 0.5)}
        case "hog":
            return {"hogs": between(draw, 1, 3)}
        case "power":
            fates = {"lost": 3.0, "torn": 3.0, "garbled": 2.0, "scattered": 3.0, "kept": 1.0}
            return {"unsynced": weighted(draw, fates)}
        case "slow_sync":
            return {"delay_ns": spread(draw, timeout, 0.05, 1.0)}
        case "clock_jump":
            offset = stepped(int(timeout * 0.5 * 60 ** draw()))
            return {"offset_ns": offset if draw() < 0.5 else -offset}
        case "clock_drift":
            return {"rate": round(choice(draw, (0.3, 0.7, 1.5, 3.0)) * (0.8 + 0.4 * draw()), 2)}
        case _:
            return _random_network_params(draw, kind, timeout)


def _random_network_params(draw: Draw, kind: str, timeout: int) -> dict[str, Parameter]:
    match kind:
        case "partition":
            shapes = {"isolate": 3.0, "one_way": 2.0, "halves": 1.5, "majority": 1.0, "ring": 1.0, "bridge": 1.0}
            shape = weighted(draw, shapes)
            direction = choice(draw, ("deaf", "mute"))
            return {"shape": shape, "direction": direction} if shape == "one_way" else {"shape": shape}
        case "delay":
            return {"delay_ns": spread(draw, timeout, 0.05, 1.5), "jitter_ns": spread(draw, timeout, 0.0, 1.0)}
        case "drop":
            return {"probability": round(0.05 + 0.75 * draw(), 2)}
        case "duplicate":
            return {"probability": round(0.1 + 0.7 * draw(), 2), "jitter_ns": spread(draw, timeout, 0.0, 2.0)}
        case "reorder":
            return {"probability": round(0.1 + 0.6 * draw(), 2), "jitter_ns": spread(draw, timeout, 0.1, 2.0)}
        case "throttle":
            rate = max(1, between(draw, 2, 50) * SECOND // timeout)
            return {"per_second": rate, "queue_ns": spread(draw, timeout, 0.2, 2.0)}
        case _:
            return {}


def random_fault(plan: Plan, draw: Draw, kind: str, at_ns: int, longest: float = 3.0) -> Fault:
    target = random_target(plan, draw)
    length_ns = random_length(plan, draw, kind, longest)
    return Fault(kind, target, at_ns=at_ns, duration_ns=length_ns, params=random_params(plan, draw, kind))
