"""Whose state digest differs, and when the digests last agreed."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from harness.record.rows import FaultEvent
from nemesis.faults.verify import VERIFY


class Digests(NamedTuple):
    odd_nodes: tuple[str, ...] = ()
    """The smallest side of the last comparison. In a tie, either side may be the wrong one."""
    agreed_ns: int = 0
    """When those nodes last had the same digest as all others; 0 if that was never seen."""


def digests_until(rows: Iterable[FaultEvent], zero_ns: int, until_ns: int) -> Digests:
    """``until_ns`` and the result count from ``zero_ns``."""
    comparisons = {row.time_ns - zero_ns: by_node for row in rows if (by_node := _by_node(row))}
    times_ns = sorted(time_ns for time_ns in comparisons if time_ns <= until_ns)
    if not times_ns:
        return Digests()
    last = comparisons[times_ns[-1]]
    sizes = Counter(last.values())
    odd_nodes = tuple(node for node, digest in last.items() if sizes[digest] == min(sizes.values()))
    agreed_ns = max((time_ns for time_ns in times_ns if _agree(comparisons[time_ns], odd_nodes)), default=0)
    return Digests(odd_nodes, agreed_ns)


def _by_node(row: FaultEvent) -> Mapping[str, str]:
    """A verification nests the evidence of its comparison."""
    evidence = row.evidence.get("digests") if row.kind == VERIFY else row.evidence
    by_node: Mapping[str, str] = (evidence or {}).get("digests", {})
    return by_node


def _agree(by_node: Mapping[str, str], nodes: tuple[str, ...]) -> bool:
    return len(by_node) > 1 and len(set(by_node.values())) == 1 and by_node.keys() >= set(nodes)
