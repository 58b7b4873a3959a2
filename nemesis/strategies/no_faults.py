"""No faults. Clients run at an ordinary rate, or as fast as they are answered."""

from msgspec.structs import replace

from nemesis.draws import stream
from nemesis.plan import MILLISECOND, Plan
from nemesis.strategies.frame import Frame, framed

_CLOSED_LOOP_NS = 400 * MILLISECOND
_CLOSED_LOOP_SETTLE_NS = 1200 * MILLISECOND
"""Runs without think time are short.

They soon reach every limit, and a longer one would cost as much as twenty other plans.
"""


def generate(seed: int, frame: Frame) -> Plan:
    """In some plans all clients use one key, with no think time."""
    plan = framed(seed, "no-faults", frame)
    if frame.workload is not None or stream(f"{seed}/no-faults/load")() < 0.7:
        return plan
    plan = frame.with_load(plan, clients=8, rate=0.0, keys=1)
    return replace(
        plan, duration_ns=frame.duration_ns or _CLOSED_LOOP_NS, settle_ns=frame.settle_ns or _CLOSED_LOOP_SETTLE_NS
    )
