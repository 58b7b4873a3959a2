"""What one run contributes to a campaign's crash tests."""

import pickle
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.failures.reproducing.runner import Attempt
from harness.programs.clients.resuming import can_resume
from harness.programs.servers.crash_images.earlier_record import read_record
from harness.programs.servers.crash_images.taking import Found, Harvest, taking_images
from harness.record.wire import WIRE
from harness.workloads.catalogue import find_workload
from nemesis.search_memory.table.situations import FIRST_START

READING_NS = 20_000
"""A client may need this long from the arrival of a reply until it has recorded the answer."""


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
    return Source(
        list(_with_next_replies(found, run)), msgspec.msgpack.encode(record), harvest.ways, harvest.start_calls
    )


def _with_next_replies(found: list[Found], run: Path) -> Iterator[Found]:
    """If a later message overtakes a reply, only the plan can tell what the client knew at the crash."""
    messages = list(_messages_to_clients(run)) if any(one.image and one.situation.reply_ns for one in found) else []
    for one in found:
        situation = one.situation
        if not (one.image and situation.reply_ns):
            yield one
            continue
        later = [arrival_ns for sent_ns, arrival_ns in messages if sent_ns >= situation.time_ns]
        with suppress(ValueError):
            later.remove(situation.reply_ns)
        next_ns = min(later, default=0)
        is_overtaken = 0 < next_ns < situation.reply_ns + READING_NS
        yield replace(
            one, situation=situation._replace(next_reply_ns=next_ns), image=b"" if is_overtaken else one.image
        )


def _messages_to_clients(run: Path) -> Iterator[tuple[int, int]]:
    """When each was sent, and when it arrived."""
    with (run / WIRE).open("rb") as lines:
        for line in lines:
            if b'"clients"' in line and line.endswith(b"\n"):
                kind, sent_ns, arrival_ns, source, target, *_ = msgspec.json.decode(line)
                if kind == "message" and target == "clients" != source and arrival_ns:
                    yield sent_ns, arrival_ns
