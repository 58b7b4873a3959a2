"""Lost replies: clients do not know whether their requests were executed.

Answers are lost after execution. Requests arrive again much later, at another leader. Clients give up and return as new
clients, so sessions evict each other. Each new leader must know from the log what was executed in which session.

In other plans there are only as many sessions as clients, and a late copy of an old client's ``open`` request evicts a
live session. Or every server refuses a client while copies of its request are still in flight.
"""

from msgspec.structs import asdict, replace

from harness.paxos.strategies.elections import jump_past_timeout
from harness.paxos.strategies.script import Faults, Params, inject, random_times, with_faults
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import ALL_CLIENTS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import MILLISECOND, Plan
from nemesis.strategies.frame import Frame, framed, network_noise, spread
from nemesis.strategies.moves import before_end, client_timing, timeouts

_MIXES: tuple[dict[str, float], ...] = (
    {"read": 0.3, "write": 0.3, "cas": 0.3, "delete": 0.1},
    {"read": 0.2, "cas": 0.8},
    {"read": 0.3, "append": 0.7},
    {"read": 0.3, "local-read": 0.3, "write": 0.4},
)


def generate(seed: int, frame: Frame) -> Plan:
    links = True if frame.client_links_faulty is None else frame.client_links_faulty
    plan = framed(seed, "lost-replies", replace(frame, client_links_faulty=links))
    draw = stream(f"{seed}/lost-replies")
    plan = _short_client_timeouts(plan, draw, frame)
    if draw() < 0.4 and links:
        return _evicted_sessions(plan, draw, frame)
    faults = network_noise(plan, draw)
    for at_ns in random_times(plan, draw, first=(0.5, 2.0), gap=(0.5, 2.5)):
        if links:
            faults += _client_link_faults(plan, draw, at_ns)
        if draw() < 0.6:
            faults.append(_leader_change(plan, draw, at_ns))
    return with_faults(plan, draw, faults)


def _short_client_timeouts(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Clients time out soon and reconnect as new clients, often with only as many sessions as clients."""
    retry_ms, timeout_ms = choice(draw, ((15, 200), (30, 300), (60, 500)))
    plan = frame.with_timing(plan, **asdict(client_timing(plan, retry_ms * MILLISECOND, timeout_ms * MILLISECOND)))
    clients = choice(draw, (1, 2, 3, 4, 8))
    rate = choice(draw, (50.0, 100.0, 200.0))
    keys = choice(draw, (1, 2))
    plan = frame.with_load(plan, clients=clients, rate=rate, keys=keys, mix=dict(choice(draw, _MIXES)))
    sessions = choice(draw, (1, 1, 4096))
    every = choice(draw, (0, 5, 30))
    return frame.with_limits(plan, window=16, batch_commands=64, max_sessions=sessions, snapshot_every=every)


def _evicted_sessions(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Allow only one session per client.

    Each request arrives again after its client has gone, and most get no reply.
    """
    timing = client_timing(plan, 15 * MILLISECOND, choice(draw, (100, 150, 300)) * MILLISECOND)
    plan = frame.with_load(plan, clients=choice(draw, (1, 1, 2)), rate=30.0)
    plan = frame.with_limits(frame.with_timing(plan, **asdict(timing)), max_sessions=1)
    probability = choice(draw, (0.3, 1.0))
    jitter_ns = spread(draw, timing.operation_timeout_ns, 2.0, 8.0)
    late = inject(
        "duplicate", "all", 0, UNTIL_THE_END, probability=probability, jitter_ns=jitter_ns, way="in", peer=ALL_CLIENTS
    )
    lost = inject(
        "drop", "all", 0, UNTIL_THE_END, probability=round(0.4 + 0.5 * draw(), 2), way="out", peer=ALL_CLIENTS
    )
    return with_faults(plan, draw, [late, *_leaderless(plan, draw)] if draw() < 0.4 else [late, lost])


def _leaderless(plan: Plan, draw: Draw) -> Faults:
    """There is no leader until clients time out: the old one is down, and disks are too slow for an election.

    A client that every server refused reports a definite failure, and then copies of its request arrive.
    """
    for at_ns in random_times(plan, draw, first=(0.5, 2.0), gap=(3.0, 6.0)):
        slow_ns = timeouts(plan, draw, 0.8, 1.5)
        yield inject("slow_sync", "all", at_ns, timeouts(plan, draw, 1.5, 3.0), delay_ns=slow_ns)
        down_ns = timeouts(plan, draw, 0.5, 3.0)
        yield inject(choice(draw, ("kill", "pause")), "leader", at_ns, down_ns)


def _client_link_faults(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    who = choice(draw, ("all", "leader", "one", "others"))
    length_ns = timeouts(plan, draw, 0.5, 3.0)
    kind = choice(draw, ("drop", "drop", "duplicate", "duplicate", "delay", "reorder"))
    late_ns = timeouts(plan, draw, 0.3, choice(draw, (2.0, 8.0)))
    probability = choice(draw, (0.3, 0.6, 1.0))
    params: dict[str, Params] = {
        "drop": {"probability": probability, "way": choice(draw, ("out", "out", "in"))},
        "duplicate": {"probability": probability, "jitter_ns": late_ns, "way": choice(draw, ("in", "in", "out"))},
        "delay": {"delay_ns": late_ns // 4, "jitter_ns": late_ns, "way": choice(draw, ("in", "out"))},
        "reorder": {"probability": probability, "jitter_ns": late_ns, "way": choice(draw, ("in", "out"))},
    }
    limit = choice(draw, (0, 0, between(draw, 1, 5)))
    return [inject(kind, who, at_ns, length_ns, **params[kind], peer=ALL_CLIENTS, limit=limit)]


def _leader_change(plan: Plan, draw: Draw, at_ns: int) -> Fault:
    kind = choice(draw, ("kill", "pause", "partition", "clock_jump"))
    begin_ns = before_end(plan, at_ns + timeouts(plan, draw, 0.0, 0.5))
    length_ns = timeouts(plan, draw, 0.3, 2.0)
    if kind == "clock_jump":
        return inject(kind, "others", begin_ns, length_ns, **jump_past_timeout(plan, draw))
    return inject(kind, "leader", begin_ns, length_ns)
