"""Check what the watchers of one key received. A watch names the version after which it begins, so it is checked alone.

Rules
-----
* linearizability/event-repeated, linearizability/event-order: each event has a higher version than the one before it,
  and than the version after which the watch began.
* linearizability/event-missed: a watch skips no change, unless the store coalesces events. A store also must not
  report a change as compacted before any client has requested that change.
* linearizability/watcher-behind: in the end, every watcher reaches the last change.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable

from harness.checkers.linearizability.models.versions.changes import Change, describe, violation
from harness.checkers.linearizability.models.versions.operations import ParsedOp
from harness.checkers.linearizability.models.versions.order import Timeline
from harness.workloads.version_replies import FINAL_WATCH, WATCHES


def check_order(watch: ParsedOp) -> None:
    position = watch.base_version
    for index, event in enumerate(watch.events):
        if event.version <= position:
            is_repeat = event.version <= watch.base_version or event in watch.events[:index]
            why = f"a watcher at version {position} received {describe(event)}"
            raise violation("event-repeated" if is_repeat else "event-order", why, watch.op)
        position = event.version


def check_gaps(watches: Iterable[ParsedOp], changes: dict[int, Change]) -> set[int | None]:
    """Return the versions whose direct successor a watch has shown. None stands for the beginning."""
    versions = sorted(changes)
    followed: set[int | None] = set()
    for watch in watches:
        position = watch.base_version
        for index, event in enumerate(watch.events, bisect_right(versions, watch.base_version)):
            due = changes[versions[index]]
            if due.version != event.version:
                why = f"a watcher at version {position} missed {due} and received {describe(event)}"
                raise violation("event-missed", why, watch.op, due.witness)
            followed.add(position or None)
            position = event.version
    return followed


def check_compactions(watches: Iterable[ParsedOp], changes: dict[int, Change]) -> None:
    """A watcher resumes after the compacted version, so a later change below it would never be delivered.

    A change at exactly that version is tolerated, because many stores name the first version that they keep.
    """
    versions = sorted(changes)
    for watch in watches:
        below = 0 if watch.compacted_version is None else bisect_left(versions, watch.compacted_version)
        if not below:
            continue
        skipped = changes[versions[below - 1]]
        if skipped.version > watch.base_version and skipped.request.call > watch.op.ret:
            why = f"a watcher was told that version {watch.compacted_version} is compacted, before {skipped} was requested"
            raise violation("event-missed", why, watch.op, skipped.witness)


def check_final_watches(watches: Iterable[ParsedOp], changes: dict[int, Change]) -> None:
    """In a run, a watcher that has waited for the whole recovery time asks once more, with a ``final-watch``."""
    timeline = Timeline(changes.values())
    for watch in watches:
        if watch.op.f == FINAL_WATCH and watch.found_nothing:
            _expect_reached(watch, timeline.newest_before(watch.op.call))


def check_last_watches(parsed_ops: Iterable[ParsedOp], changes: dict[int, Change]) -> None:
    """In a history file, a client's last watch must reach the last change, if it ended after that change was known."""
    if not changes:
        return
    newest = changes[max(changes)]
    last_watches = {one.op.process: one for one in parsed_ops if one.op.f in WATCHES}
    for watch in last_watches.values():
        if not watch.op.pending and watch.compacted_version is None and newest.known_at < watch.op.ret:
            _expect_reached(watch, newest)


def _expect_reached(watch: ParsedOp, change: Change | None) -> None:
    position = watch.events[-1].version if watch.events else watch.base_version
    if change is not None and position < change.version:
        why = f"a watcher stayed at version {position} and never received {change}"
        raise violation("watcher-behind", why, watch.op, change.witness)
