"""What one run contributes to a campaign's crash tests."""

import pickle
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.clients.resuming import can_resume
from harness.failures.reproducing.runner import Attempt
from harness.runs.crash_images.earlier_record import read_record
from harness.runs.crash_images.taking import Found, Harvest, taking_images
from harness.workloads.catalogue import find_workload
from nemesis.storm.table.situations import FIRST_START


class Source(msgspec.Struct, frozen=True):
    found: list[Found]
    record: bytes
    """An encoded ``Record``; empty if no test can start from an image."""
    ways: tuple[str, ...]
    start_calls: int
    calls: int = 0
    nodes: int = 1


def attempt_with_images(run: Callable[[], Attempt], order: bytes) -> tuple[Attempt, bytes]:
    """The ``ImageOrder`` and the resulting ``Source`` are pickled."""
    harvest = Harvest(pickle.loads(order))
    with taking_images(harvest):
        attempt = run()
    failed_ns = min((failure.time_ns for failure in attempt.failures), default=None)
    source = source_of(harvest, Path(attempt.directory), failed_ns=failed_ns)
    return attempt, pickle.dumps(
        replace(source, calls=attempt.calls, nodes=attempt.plan.cluster.nodes if attempt.plan else 1)
    )


def source_of(harvest: Harvest, run: Path, *, failed_ns: int | None = None, earlier_serial: int = 0) -> Source:
    """After the run's own failure, every image would fail. A later run reports those situations again."""
    found = harvest.found
    if failed_ns is not None:
        last_ns = max((from_ns for from_ns in harvest.episodes_ns if from_ns <= failed_ns), default=0)
        found = [one for one in found if one.moment.time_ns < last_ns or one.moment.episode == FIRST_START]
    record = read_record(run, harvest.setup_state, earlier_serial) if any(one.image for one in found) else None
    if record is None or not can_resume(find_workload(record.workload)):
        return Source([replace(one, image=b"") for one in found], b"", harvest.ways, harvest.start_calls)
    return Source(found, msgspec.msgpack.encode(record), harvest.ways, harvest.start_calls)
