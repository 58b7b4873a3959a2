"""Lasting faults: one or two faults begin early and stay, so the cluster must serve in spite of them.

A minority is usually down or cut off, which makes a quorum depend on whatever the other fault slows down. Delays range
from a fraction of an election timeout to several. The rule ``liveness/stalled`` judges the result.
"""

from msgspec.structs import replace

from harness.paxos.strategies.near_capacity import LIBRARY_TIMING
from nemesis.draws import Draw, choice, stream, weighted
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.plan import SECOND, Limits, Plan, Timing
from nemesis.strategies.frame import Frame, begin, stepped
from nemesis.strategies.moves import random_params, timeout_ns, timeouts

NAME = "lasting-faults"
SHARE = 0.02
"""The share of the portfolio's plans."""
_OUTAGES = {"kill": 3.0, "pause": 1.0, "partition": 2.0}
_SLOWDOWNS = {"slow_sync": 4.0, "throttle": 3.0, "delay": 2.0, "drop": 1.0, "reorder": 0.5, "stutter": 1.0}
_SLOWED = ("all", "all", "one", "leader", "others", "majority")
_DURATION_TIMEOUTS = 80
_PATIENCE_TIMEOUTS = 30


def is_drawn(seed: int, frame: Frame) -> bool:
    """Whether the portfolio has such a plan for this seed."""
    return frame.is_free and stream(f"{seed}/{NAME}/picked")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, NAME, frame)
    if frame.base.timing == Timing():
        timing = choice(draw, (Timing(), LIBRARY_TIMING))
        patience_ns = _PATIENCE_TIMEOUTS * timing.election_timeout_ns
        plan = replace(plan, timing=replace(timing, operation_timeout_ns=patience_ns))
    rate = choice(draw, (0.6, 1.5, 3.0)) * SECOND / timeout_ns(plan)
    plan = replace(
        frame.with_load(plan, rate=rate),
        duration_ns=frame.duration_ns or _DURATION_TIMEOUTS * timeout_ns(plan),
        settle_ns=frame.settle_ns or _PATIENCE_TIMEOUTS * timeout_ns(plan),
        limits=frame.limits or Limits(),
        disk=replace(plan.disk, sync_blocks=draw() < 0.7),
        client_links_faulty=bool(frame.client_links_faulty),
        heal="all",
    )
    makers = choice(draw, ([_slowdown], [_slowdown, _slowdown], [_outage, _slowdown], [_outage, _slowdown]))
    return replace(plan, faults=tuple(make(plan, draw) for make in makers))


def _outage(plan: Plan, draw: Draw) -> Fault:
    kind = weighted(draw, _OUTAGES)
    target = choice(draw, ("leader", "one", "minority"))
    return _lasting(plan, draw, kind, target, random_params(plan, draw, kind))


def _slowdown(plan: Plan, draw: Draw) -> Fault:
    kind = weighted(draw, _SLOWDOWNS)
    return _lasting(plan, draw, kind, choice(draw, _SLOWED), _severity(plan, draw, kind))


def _lasting(plan: Plan, draw: Draw, kind: str, target: str, params: dict[str, Parameter]) -> Fault:
    at_ns = min(timeouts(plan, draw, 3, 12), plan.duration_ns // 2)
    return Fault(kind, target, at_ns, duration_ns=UNTIL_THE_END, params=params)


def _severity(plan: Plan, draw: Draw, kind: str) -> dict[str, Parameter]:
    def between_timeouts(fewest: float, most: float) -> int:
        """Each order of magnitude is equally likely."""
        return min(LONGEST_NS, stepped(int(timeout_ns(plan) * fewest * (most / fewest) ** draw())))

    match kind:
        case "slow_sync":
            return {"delay_ns": between_timeouts(0.5, 5)}
        case "throttle":
            per_second = max(1, SECOND // between_timeouts(0.08, 1))
            return {"per_second": per_second, "queue_ns": between_timeouts(0.2, 4)}
        case "delay":
            return {"delay_ns": between_timeouts(0.2, 2), "jitter_ns": between_timeouts(0.02, 1)}
        case "drop":
            return {"probability": round(0.1 + 0.4 * draw(), 2)}
        case "stutter":
            return {"running": round(0.1 + 0.5 * draw(), 2), "period_ns": between_timeouts(0.3, 3)}
        case _:
            return random_params(plan, draw, kind)
