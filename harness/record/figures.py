"""The figures of a run that the regression gate (``harness.regression``) compares."""

from collections.abc import Sequence

import msgspec

DEFINITION = 2
"""Raise it when the meaning of outages or recovery changes, so that the gate does not compare them with older figures."""


class Figures(msgspec.Struct, frozen=True, array_like=True):
    """Sums over one simulated run, or over several runs of one plan. ``harness.regression.measure`` computes them."""

    runs: int
    recovery_ns: int
    """The sum of the recovery times of all faults from which the system recovered. ``recovered`` is their number."""
    recovered: int
    never_recovered: int
    """Runs with a fault after which nothing succeeded."""
    p99_ns: int
    """The sum of the p99 latencies of the runs in which something succeeded."""
    with_latency: int
    """The number of those runs."""
    messages: int
    decisions: int
    wanted: int
    """The number of operations scheduled before the final heal."""
    succeeded: int
    due: int = 0
    """The operations that were due by the final heal, started or not (``service_level.py``)."""
    served: int = 0
    outage_ns: int = 0
    definition: int = 0
    """The ``DEFINITION`` by which outages and recovery were measured. It is not summed."""


NOTHING = Figures(
    runs=0,
    recovery_ns=0,
    recovered=0,
    never_recovered=0,
    p99_ns=0,
    with_latency=0,
    messages=0,
    decisions=0,
    wanted=0,
    succeeded=0,
)


def pooled(many: Sequence[Figures]) -> Figures:
    columns = zip(*map(msgspec.structs.astuple, (NOTHING, *many)), strict=True)
    definition = max((figures.definition for figures in many), default=0)
    return msgspec.structs.replace(Figures(*map(sum, columns)), definition=definition)


class WallFigures(msgspec.Struct, frozen=True):
    throughput_per_s: float
    p50_ns: float
    p99_ns: float
