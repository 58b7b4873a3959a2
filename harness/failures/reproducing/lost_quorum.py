"""Whether a run's faults had left no quorum when one of them ended."""

from collections.abc import Sequence

from harness.record.results import FaultResult, Results
from harness.record.rows import FaultEvent
from harness.systems.loading.declared import QUORUM_NOTE
from nemesis.faults import Trait, has_trait
from nemesis.targets import majority_size


def lacked_quorum(waiting: FaultResult, results: Results, rows: Sequence[FaultEvent], size: int) -> bool:
    """A system that declares no quorums needs a majority of its ``size``. The agents within one node cannot be counted."""
    end_ns = waiting.end_ns
    if end_ns is None or size <= 1:
        return False
    absent = {node for fault in results.faults if _was_active(fault, end_ns) for node in _absent(fault)}
    declared = next((row.evidence["quorums"] for row in rows if row.kind == QUORUM_NOTE), None)
    if declared is None:
        return size - len(absent) < majority_size(size)
    return any(len(set(nodes) - absent) < needed for nodes, needed in declared)


def _was_active(fault: FaultResult, time_ns: int) -> bool:
    has_begun = fault.begin_ns is not None and fault.begin_ns < time_ns
    return has_begun and (fault.end_ns is None or fault.end_ns >= time_ns)


def _absent(fault: FaultResult) -> Sequence[str]:
    """If a partition splits the cluster into groups, the largest is still there."""
    if not has_trait(fault.kind, Trait.ISOLATES | Trait.RESTARTS):
        return ()
    groups = sorted(fault.evidence.get("groups", ()), key=len)
    return [node for group in groups[:-1] for node in group] or fault.targets
