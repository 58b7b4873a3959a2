"""Echo: an agent catches up after an absence, and gets the same answers again much later.

Each agent is briefly away in turn. The catch-up answers arrive a second time, reordered and election timeouts later, and
must not undo what it has learned since. Often the agent that was never away then fails, and the others must inform the last
to return.
"""

from __future__ import annotations

import msgspec

from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, playing
from nemesis.strategies.endings import last_blow
from nemesis.strategies.frame import Frame, framed, noise, spread
from nemesis.strategies.moves import unit


def generate(seed: int, frame: Frame) -> Plan:
    plan = framed(seed, "echo", frame)
    draw = stream(f"{seed}/echo")
    every, page, keep = choice(draw, (0, 0, 0, 10, 100)), choice(draw, (128, 512, 4096)), choice(draw, (10, 100))
    limits = msgspec.structs.replace(plan.limits, snapshot_every=every, page_bytes=page, keep_slots=keep)
    heal = choice(draw, ("majority", "majority", plan.heal))
    plan = msgspec.structs.replace(plan, limits=frame.limits or limits, heal=heal)
    turn = sample(draw, playing(plan.cluster, "learner"), 99)
    last_ns = spread(draw, unit(plan), 2.0, 8.0)
    faults = noise(plan, draw)
    at_ns, place = spread(draw, unit(plan), 0.5, 2.0), 0
    while at_ns < plan.duration_ns:
        late = at_ns >= plan.duration_ns - last_ns
        asking = (turn[1:-1] if late else turn[:-1]) or turn
        faults += _absence(plan, draw, asking[place % len(asking)], at_ns)
        at_ns += spread(draw, unit(plan), 0.3, 2.0)
        place += 1
    faults += _last_catch_up(plan, draw, turn, last_ns) if draw() < 0.7 else last_blow(plan, draw)
    return msgspec.structs.replace(plan, faults=tuple(faults))


def _absence(plan: Plan, draw: Draw, name: str, at_ns: int) -> list[Fault]:
    """The agent misses a little, and gets every answer twice when it returns."""
    away_ns = spread(draw, unit(plan), 0.2, 1.5)
    kind = choice(draw, ("partition", "partition", "drop", "pause", "kill"))
    params: dict[str, Parameter] = {"probability": 0.5, "way": "in"} if kind == "drop" else {}
    late: dict[str, Parameter] = {
        "probability": choice(draw, (1.0, 0.9, 0.5)),
        "jitter_ns": spread(draw, unit(plan), 0.5, 4.0),
        "way": "in",
    }
    back_ns = min(at_ns + away_ns, plan.duration_ns - 1)
    return [
        Fault(kind, f"agent:{name}", at_ns=at_ns, duration_ns=away_ns, params=params),
        Fault("duplicate", f"agent:{name}", at_ns=back_ns, duration_ns=spread(draw, unit(plan), 0.3, 1.0), params=late),
    ]


def _last_catch_up(plan: Plan, draw: Draw, turn: list[str], last_ns: int) -> list[Fault]:
    """One agent misses a lot. Just before it returns, the agent that was never away fails permanently."""
    kind, back_ns = choice(draw, ("kill", "pause", "partition")), spread(draw, unit(plan), 0.05, 0.5)
    before_ns = back_ns + spread(draw, unit(plan), 0.0, between(draw, 1, 2))
    gone_ns = max(0, plan.duration_ns - before_ns)
    away_ns = max(0, plan.duration_ns - last_ns)
    length_ns = max(1, plan.duration_ns - back_ns - away_ns)  # a very short plan has no room for all of it
    return [
        Fault("partition", f"agent:{turn[0]}", at_ns=away_ns, duration_ns=length_ns),
        Fault(kind, f"agent:{turn[-1]}", at_ns=gone_ns, duration_ns=-1),
    ]
