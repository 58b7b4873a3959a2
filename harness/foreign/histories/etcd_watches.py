"""Checks the watches in an etcd report against the guarantees that etcd's robustness tests validate.

Like those tests, it does not require that a watch catches up: the report may end before it does.

Rules
* etcd/watch-unique: a watch gets each change once.
* etcd/watch-ordered: the revisions of a watch's events never decrease.
* etcd/watch-atomic: the changes of one revision come in one response.
* etcd/watch-bookmarkable: a progress notification follows all events up to its revision, and no later ones.
* etcd/watch-filter: a watch gets only the keys that it asked for.
* etcd/watch-resumable: a watch begins with the first change from its start revision on.
* etcd/watch-reliable: a watch misses no change up to the last revision that it reaches.
* etcd/watch-previous-value, etcd/watch-is-create: an event's PrevValue and IsCreate match the key's earlier state.
"""

from collections.abc import Iterator
from typing import NamedTuple

from harness.foreign.histories.etcd_changes import Change, Changes, violation
from harness.foreign.histories.etcd_records import Record, value_or_hash
from harness.foreign.histories.etcd_revisions import state_mistake
from harness.record.results import Violation


class WatchEvent(NamedTuple):
    change: Change
    is_create: bool | None
    """None if the record does not say."""
    previous: Change | None


class Response(NamedTuple):
    events: list[WatchEvent]
    progress: int
    """For a progress notification, the revision up to which all events have been delivered; otherwise 0."""


class Watch:
    """Raises KeyError, AttributeError, TypeError or ValueError for a malformed record."""

    def __init__(self, row: Record, source: str) -> None:
        self.source = source
        request = row["Request"]
        self._key = str(request.get("Key") or "")
        self._is_prefix = bool(request.get("WithPrefix"))
        self._start = int(request.get("Revision") or 0)
        self._responses = [self._response(record) for record in row.get("Responses") or ()]
        self.events = [event for response in self._responses for event in response.events]

    def _response(self, record: Record) -> Response:
        progress = int(record.get("Revision") or 0) if record.get("IsProgressNotify") else 0
        return Response([self._event(event) for event in record.get("Events") or ()], progress)

    def _event(self, record: Record) -> WatchEvent:
        key = str(record["Key"])
        is_delete = str(record["Type"]).lower().startswith("delete")
        value = None if is_delete else str(value_or_hash(record.get("Value", {})))
        previous = None
        if before := record.get("PrevValue"):
            previous = Change(int(before["ModRevision"]), key, str(value_or_hash(before.get("Value", {}))), self.source)
        return WatchEvent(Change(int(record["Revision"]), key, value, self.source), record.get("IsCreate"), previous)

    def check(self, changes: Changes, marks_creations: bool) -> Iterator[Violation]:
        """``marks_creations``: whether the report's format has IsCreate, which some leave out if it is false."""
        yield from self._check_order()
        yield from self._check_selection()
        yield from self._check_completeness(changes)
        for event in self.events:
            yield from self._check_earlier_state(event, changes, marks_creations)

    def _broke(self, rule: str, text: str, change: Change | None = None) -> Violation:
        return violation(rule, f"the watch at {self.source} {text}", change.key if change else None)

    def _check_order(self) -> Iterator[Violation]:
        delivered = set()
        last = promised = 0
        for response in self._responses:
            last_of_earlier_response = last
            for change, _, _ in response.events:
                if (change.revision, change.key) in delivered:
                    yield self._broke("watch-unique", f"got {change} twice", change)
                elif change.revision < last:
                    yield self._broke("watch-ordered", f"got {change} after revision {last}", change)
                elif change.revision == last_of_earlier_response:
                    yield self._broke(
                        "watch-atomic", f"got the changes of revision {last} in several responses", change
                    )
                elif change.revision <= promised:
                    text = f"got {change} after a progress notification for revision {promised}"
                    yield self._broke("watch-bookmarkable", text, change)
                delivered.add((change.revision, change.key))
                last = change.revision
            if 0 < response.progress < last:
                text = f"got a progress notification for revision {response.progress} after revision {last}"
                yield self._broke("watch-bookmarkable", text)
            promised = response.progress or promised

    def _matches(self, key: str) -> bool:
        return key.startswith(self._key) if self._is_prefix else key == self._key

    def _check_selection(self) -> Iterator[Violation]:
        for change, _, _ in self.events:
            if not self._matches(change.key):
                yield self._broke("watch-filter", f"is for {self._key!r}, but got {change}", change)
            elif change.revision < self._start:
                yield self._broke("watch-resumable", f"starts at revision {self._start}, but got {change}", change)

    def _check_completeness(self, changes: Changes) -> Iterator[Violation]:
        """No change may be missing between the watch's start and the last revision that it has reached."""
        revisions = [event.change.revision for event in self.events]
        notified = [response.progress for response in self._responses if response.progress]
        if not revisions and not notified:
            return
        first = self._start or min([*revisions, *(revision + 1 for revision in notified)])
        last = max([*revisions, *notified])
        delivered = {(event.change.revision, event.change.key) for event in self.events}
        due = (change for key in filter(self._matches, changes.keys) for change in changes.between(key, first, last))
        missed = [change for change in due if (change.revision, change.key) not in delivered]
        if missed:
            change = min(missed, key=lambda change: change.revision)
            is_at_start = bool(revisions) and change.revision < revisions[0]
            text = f"reached revision {last}, but missed {change}, which {change.source} shows"
            yield self._broke("watch-resumable" if is_at_start else "watch-reliable", text, change)

    def _check_earlier_state(self, event: WatchEvent, changes: Changes, marks_creations: bool) -> Iterator[Violation]:
        change = event.change
        before = change.revision - 1
        if event.previous:  # after a compaction it may be missing
            mistake = state_mistake(changes, change.key, before, event.previous.revision)
            if mistake:
                yield self._broke("watch-previous-value", f"got {change} with a PrevValue that shows {mistake}", change)
        if marks_creations:
            mistake = state_mistake(changes, change.key, before, None if event.is_create else 0)
            if mistake:
                yield self._broke("watch-is-create", f"got {change} with an IsCreate that shows {mistake}", change)
