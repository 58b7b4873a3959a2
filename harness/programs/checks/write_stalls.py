"""Infer failovers from the history, for a system that names no leader.

While a fault takes some nodes away, a failover shows as a *stall*: the other nodes first stop accepting writes, and
then accept them again before the fault ends. An operation begins at its ``start_ns``, and ends at its ``time_ns``.
"""

from itertools import pairwise
from typing import NamedTuple

from harness.checkers.recording import InjectedFault, Op, Recording
from harness.record.availability import kind_of
from harness.record.rows import UNPLANNED
from nemesis.faults import Trait, kinds_with

OUTAGES = kinds_with(Trait.RESTARTS | Trait.ISOLATES, without=Trait.IRREVERSIBLE)
STALL_NS = 200_000_000
"""The shortest gap between two successful writes that counts as a stall."""


class Outage(NamedTuple):
    """The activity of the remaining nodes while some were unavailable."""

    duration_ns: int
    served_writes: bool
    resumed_after_ns: int | None
    """The time from the start of the fault to the end of a stall. None if writes never stalled or never resumed."""


def partial_outages(run: Recording, reads: frozenset[str]) -> list[Outage]:
    """One for each fault of the plan that took some nodes away, but not all."""
    writes = [op for op in run.history if kind_of(op.f, op.value) not in reads]
    planned = [fault for fault in run.faults if fault.kind in OUTAGES and fault.index != UNPLANNED]
    return [_outage(run, fault, writes) for fault in planned if not all(map(fault.hit, run.nodes))]


def _outage(run: Recording, fault: InjectedFault, writes: list[Op]) -> Outage:
    elsewhere = [op for op in writes if fault.start_ns < op.start_ns < fault.end_ns and not fault.hit(op.node)]
    resumed_ns = _end_of_stall_ns(run, fault, elsewhere)
    return Outage(
        duration_ns=fault.end_ns - fault.start_ns,
        served_writes=bool(_served_ns(fault, elsewhere)),
        resumed_after_ns=None if resumed_ns is None else resumed_ns - fault.start_ns,
    )


def _served_ns(fault: InjectedFault, writes: list[Op]) -> list[int]:
    """When writes succeeded before the fault ended."""
    return sorted(op.time_ns for op in writes if op.type == "ok" and op.time_ns < fault.end_ns)


def _end_of_stall_ns(run: Recording, fault: InjectedFault, writes: list[Op]) -> int | None:
    """When the writes at the other nodes first resumed after a stall; None if they never stalled or never resumed."""
    for before_ns, after_ns in pairwise([fault.start_ns, *_served_ns(fault, writes)]):
        if after_ns - before_ns < STALL_NS:
            continue
        if any(before_ns < other.end_ns <= after_ns for other in run.faults):
            continue  # the end of another fault may be why they resumed
        # A light load leaves gaps too. In a stall a write had to wait, or failed at the node that later resumed.
        in_gap = [op for op in writes if before_ns <= op.start_ns < after_ns]
        waited = any(min(op.time_ns, after_ns) - op.start_ns >= STALL_NS for op in in_gap)
        failing_nodes = {op.node for op in in_gap if op.type != "ok"}
        resuming_nodes = {op.node for op in writes if op.time_ns == after_ns}
        if waited or resuming_nodes <= failing_nodes:
            return after_ns
    return None
