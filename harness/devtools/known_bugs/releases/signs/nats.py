"""Signs of NATS's bugs."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.devtools.known_bugs.trial import seen_ns
from harness.record.file_operations import read_file_operations
from harness.record.results import Violation, read_results, times_ns
from harness.record.rows import RecordedRun

_BLOCK = re.compile(r"/streams/[^/]+/msgs/\d+\.blk$")
_WRITEBACK_NS = 30_000_000_000
"""By then, the simulated disk has stored the data without a sync."""


class _Loss(NamedTuple):
    """Times count from the start of the load."""

    node: str
    compacted_ns: int
    cut_ns: int


def compacted_block_lost(violation: Violation, run: Path) -> bool:
    """A power cut has hit the unsynced copy of a message block.

    A write must be older than that copy to be lost with it, and a replica that differs must be the one that was hit.
    """
    results = read_results(run)
    until_ns = seen_ns(results, violation) or results.duration_ns
    losses = [loss for loss in _losses(run, results.started_ns) if loss.cut_ns <= until_ns]
    if violation.rule == "agreement/states-differ":
        damaged = {loss.node for loss in losses}
        return bool(damaged) and (damaged.issuperset(violation.agents) or len(damaged) > 1)
    writes = (operation for operation in violation.operations if operation["f"] != "read")
    spans = [times_ns(write, results.started_ns) for write in writes]
    return any(end_ns and end_ns < loss.compacted_ns for _, end_ns in spans for loss in losses)


def _losses(run: Path, started_ns: int) -> Iterator[_Loss]:
    operations = [operation for operation in read_file_operations(run) if _BLOCK.search(operation.paths[-1])]
    for cut in RecordedRun(run).faults():
        if cut.kind != "power" or cut.edge != "begin":
            continue
        for node in cut.targets:
            evidence = cut.evidence.get(node, {})
            if not evidence.get("lost_bytes") and not evidence.get("garbled_bytes"):
                continue
            unsynced: dict[str, int] = {}
            for time_ns, at, operation, paths in operations:
                if at != node or not cut.time_ns - _WRITEBACK_NS < time_ns <= cut.time_ns:
                    continue
                if operation == "rename-unsynced":
                    unsynced[paths[-1]] = time_ns
                elif operation in ("sync", "remove"):
                    unsynced.pop(paths[-1], None)
            for time_ns in unsynced.values():
                yield _Loss(node, time_ns - started_ns, cut.time_ns - started_ns)
