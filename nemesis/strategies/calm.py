"""No faults. Clients run at an ordinary rate, or as fast as they are answered."""

from __future__ import annotations

import msgspec

from nemesis.draws import stream
from nemesis.plan import MILLISECOND, Plan
from nemesis.strategies.frame import Frame, framed

_EAGER_NS = 400 * MILLISECOND
_EAGER_SETTLE_NS = 1200 * MILLISECOND
"""Clients that never wait reach every limit soon. With a longer time they would cost as much as twenty other plans."""


def generate(seed: int, frame: Frame) -> Plan:
    """A plan without faults: what fails here fails by itself. In some plans all clients use one key without a pause."""
    plan = framed(seed, "calm", frame)
    if frame.workload is not None or stream(f"{seed}/calm")() < 0.7:
        return plan
    eager = msgspec.structs.replace(plan.workload, clients=8, rate=0.0, settle_rate=1.0, keys=1)
    return msgspec.structs.replace(
        plan,
        workload=eager,
        duration_ns=frame.duration_ns or _EAGER_NS,
        settle_ns=frame.settle_ns or _EAGER_SETTLE_NS,
    )
