"""Two bugs make a watch deliver old events. They differ in whether that watcher has received them before."""

from pathlib import Path

from harness.record.results import Violation
from harness.record.rows import RecordedRun


def repeats_own_events(violation: Violation, run: Path) -> bool:
    watch = violation.operations[0]
    received: set[int] = set()
    for operation in RecordedRun(run).history():
        is_earlier = operation.process == watch["process"] and operation.seq < watch["seq"]
        if is_earlier and operation.type == "ok" and isinstance(operation.value, list):
            received.update(version for version, _ in operation.value)
    return any(version in received for version, _ in watch["result"])


def precedes_start(violation: Violation, run: Path) -> bool:
    return not repeats_own_events(violation, run)
