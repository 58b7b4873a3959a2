"""Signs of Redis's bugs."""

from pathlib import Path

from harness.devtools.known_bugs.trial import seen_ns
from harness.record.file_operations import read_file_operations
from harness.record.results import Violation, read_results
from harness.record.rows import RecordedRun


def manifest_rename_undone(violation: Violation, run: Path) -> bool:
    """A power cut has undone directory changes, although the node had synced its log since it replaced its manifest."""
    results = read_results(run)
    until_ns = results.started_ns + (seen_ns(results, violation) or results.duration_ns)
    operations = read_file_operations(run)
    for cut in RecordedRun(run).faults():
        if cut.kind != "power" or cut.edge != "begin" or cut.time_ns > until_ns:
            continue
        for node in cut.targets:
            earlier = [one for one in operations if one.node == node and one.time_ns <= cut.time_ns]
            changes = [one for one in earlier if one.operation in ("create", "rename", "remove")]
            lost_names = cut.evidence.get(node, {}).get("lost_names", 0)
            undone = changes[-lost_names:] if lost_names else []  # directory changes survive in order
            renames_ns = [one.time_ns for one in undone if one.operation == "rename" and "manifest" in one.paths[-1]]
            syncs_ns = [one.time_ns for one in earlier if one.operation == "sync" and ".incr.aof" in one.paths[0]]
            if renames_ns and syncs_ns and min(renames_ns) < max(syncs_ns):
                return True
    return False
