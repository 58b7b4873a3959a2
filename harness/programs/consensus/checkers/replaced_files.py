"""Counts the files that the nodes have replaced under load, as they may when they compact their logs."""

from harness.checkers.case import Case
from harness.programs.consensus.checkers.crashed_agents import crash_times
from harness.record.file_operations import read_file_operations


def count_replaced_files(case: Case) -> int:
    """Only until a node's first crash, because many programs rewrite their files at each start."""
    renames = [one for one in read_file_operations(case.run.directory) if one.operation == "rename"]
    crashes_ns = {node: crash_times(case, node, ()) for node in {one.node for one in renames}}
    times_ns = ((one.node, one.time_ns - case.started_ns) for one in renames)
    return sum(time_ns > 0 and all(time_ns <= crash_ns for crash_ns in crashes_ns[node]) for node, time_ns in times_ns)
