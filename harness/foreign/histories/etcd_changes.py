"""What an etcd report proves about the store at each revision.

etcd's own tests replay the servers' write-ahead logs. Here the only sources are the clients' files, so a change that
no reply, read or watch shows stays unknown. The checks draw no conclusion that such a change could overturn.

Rules
* etcd/revision-reused: no two requests make the same revision.
* etcd/revision-skipped: a request or the end of a lease accounts for every revision.
* etcd/revision-conflict: all replies, reads and watches agree on what a revision changed.
* etcd/unrequested-change: every change that a read or a watch shows was requested.
"""

from bisect import bisect_right, insort
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.record.results import Violation

FIRST_CHANGE = 2
"""An empty store has revision 1."""


class Change(NamedTuple):
    revision: int
    key: str
    value: Any
    """None for a deletion."""
    source: str
    """The file and line that show it."""

    def __str__(self) -> str:
        action = f"the deletion of {self.key!r}" if self.value is None else f"{self.key!r} = {self.value!r}"
        return f"{action} at revision {self.revision}"


def violation(rule: str, sentence: str, key: str | None = None) -> Violation:
    return Violation(f"etcd/{rule}", sentence, key=key)


class Changes:
    """Add all requests, then ``finish_requests``, and then ``add`` what reads and watches saw.

    ``has_all_clients``: whether every request to the store is in the report.
    """

    def __init__(self, has_all_clients: bool) -> None:
        self._has_all_clients = has_all_clients
        self._known: dict[tuple[str, int], Change] = {}
        self._revisions_by_key: dict[str, list[int]] = defaultdict(list)
        self._writers: dict[int, str] = {}
        """Revision -> the source of the acknowledged request that made it. All its changes are known."""
        self._acknowledged: list[int] = []
        self._possible: dict[str, set[Any]] = defaultdict(set)
        """Key -> the values that it may have got at an unknown revision."""
        self._possible_revisions = 0

    @property
    def keys(self) -> list[str]:
        return list(self._revisions_by_key)

    def add_acknowledged(self, changes: list[Change]) -> Iterator[Violation]:
        """``changes``: all those of one request."""
        revision, source = changes[0].revision, changes[0].source
        if revision in self._writers:
            yield violation("revision-reused", f"{self._writers[revision]} and {source} both made revision {revision}")
            return
        self._writers[revision] = source
        for change in changes:
            self._store(change)

    def add_possible(self, values: list[tuple[str, Any]]) -> None:
        """Add the keys and values that a request of unknown outcome, or the end of a lease, may have set."""
        self._possible_revisions += bool(values)
        for key, value in values:
            self._possible[key].add(value)

    def finish_requests(self) -> Iterator[Violation]:
        self._acknowledged = revisions = sorted(self._writers)
        if not revisions or not self._has_all_clients:
            return
        skipped = revisions[-1] - revisions[0] + 1 - len(revisions)
        if skipped > self._possible_revisions:
            first = next(revision + 1 for revision in revisions if revision + 1 not in self._writers)
            yield violation(
                "revision-skipped",
                f"no acknowledged request made revision {first}; there are {skipped} such revisions, but requests of "
                f"unknown outcome and leases explain at most {self._possible_revisions}",
            )

    def add(self, seen: Change) -> Iterator[Violation]:
        """Add a change that a read or a watch shows."""
        known = self._known.get((seen.key, seen.revision))
        if known is not None:
            if known.value != seen.value:
                text = f"{seen.source} shows {seen}, but {known.source} shows {known}"
                yield violation("revision-conflict", text, seen.key)
        elif seen.revision in self._writers:
            text = f"{seen.source} shows {seen}, but {self._writers[seen.revision]} made that revision without it"
            yield violation("revision-conflict", text, seen.key)
        elif self._covers(seen.revision) and seen.value not in self._possible[seen.key]:
            yield violation("unrequested-change", f"{seen.source} shows {seen}, which no request made", seen.key)
        else:
            self._store(seen)

    def between(self, key: str, first: int, last: int) -> list[Change]:
        revisions = self._revisions_by_key.get(key, [])
        inside = revisions[bisect_right(revisions, first - 1) : bisect_right(revisions, last)]
        return [self._known[key, revision] for revision in inside]

    def latest(self, key: str, revision: int) -> Change | None:
        """The last known change of the key up to this revision."""
        revisions = self._revisions_by_key.get(key, [])
        position = bisect_right(revisions, revision)
        return self._known[key, revisions[position - 1]] if position else None

    def exists(self, key: str, revision: int) -> bool | None:
        """Whether the key exists at this revision; None if an unknown change could decide that."""
        latest = self.latest(key, revision)
        existed = latest is not None and latest.value is not None
        since = latest.revision + 1 if latest else FIRST_CHANGE
        acknowledged = bisect_right(self._acknowledged, revision) - bisect_right(self._acknowledged, since - 1)
        if acknowledged >= revision - since + 1:
            return existed
        may_flip = any((value is None) == existed for value in self._possible[key])
        return None if may_flip or not self._covers(since) else existed

    def _covers(self, revision: int) -> bool:
        """Whether the report has the request that made this revision. The store need not have been empty at first."""
        return self._has_all_clients and bool(self._acknowledged) and revision >= self._acknowledged[0]

    def _store(self, change: Change) -> None:
        if (change.key, change.revision) not in self._known:
            insort(self._revisions_by_key[change.key], change.revision)
        self._known[change.key, change.revision] = change
