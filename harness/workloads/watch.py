"""Clients change the keys of a versioned store and watch them.

Each client resumes a key from the last version that it received, at whichever node it then uses. Some watches begin at
an earlier version instead, so that they meet restored and compacted history.

One key never retires. Each node has a watcher that follows only this key (``harness/programs/clients/streams.py``).
"""

from bisect import insort
from collections import defaultdict
from typing import Any, ClassVar

from harness.workloads.version_replies import DELETE, READ, WATCH, WRITE, parse_batch, parse_version
from harness.workloads.versions import Versions
from harness.workloads.workload import Backlog, Request

BEGINNING = 0
"""The version before all changes."""
STREAM_KEY = "stream"
STREAM_SHARE = 0.15
"""The share of writes that go to ``STREAM_KEY``, so that its streams carry events during faults."""
REWIND_SHARE = 0.25
FOLLOWED_KEYS = 3
"""A client follows this many retired keys to their end. It gives up older ones, to keep up with a surge of writes."""


class _Watcher:
    def __init__(self) -> None:
        self.positions: dict[str, int] = {}
        """For each key that it follows, the version after which it resumes."""
        self.waits_for: str | None = None
        """The key whose last watch delivered nothing, although a change was due."""

    def follow_only(self, keys: list[str]) -> None:
        self.positions = {key: self.positions.get(key, BEGINNING) for key in keys}

    def request(self, key: str) -> Request:
        return Request(WATCH, key, (self.positions[key],))


class Watches(Versions):
    name = "watch"
    about = "watchers must receive every change, once and in order"
    needs = (READ, WRITE, DELETE, WATCH)
    model = "versioned-watch"
    settings: ClassVar[dict[str, int]] = {"keys": 2, "writes": 0}
    mix: ClassVar[dict[str, float]] = {WATCH: 0.4, WRITE: 0.3, DELETE: 0.2, READ: 0.1}
    has_consumers = True
    weak_reads = ("watch",)
    changes_per_key = (4, 16, 32, 64)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._watchers: defaultdict[int, _Watcher] = defaultdict(_Watcher)
        self._acknowledged: dict[str, list[int]] = {}
        """The versions of each key's changes, in ascending order."""
        self._ends: dict[str, int] | None = None
        """The version of each key when the last fault was healed."""
        self._changes_left[STREAM_KEY] = 0  # a refused change is counted

    @property
    def has_streams(self) -> bool:
        return bool(self.weights.get(WATCH))

    def stream_changes(self) -> list[str]:
        """The functions that update ``STREAM_KEY``, delete it and create it again, if the mix has them."""
        return [function for function in (WRITE, DELETE, WRITE) if self.weights.get(function)]

    def change_of_stream(self, function: str) -> Request:
        return Request(function, STREAM_KEY, (self.unique(),) if function == WRITE else ())

    def newest(self, key: str) -> int:
        """The version of the key's latest acknowledged change."""
        versions = self._acknowledged.get(key)
        return versions[-1] if versions else BEGINNING

    def _request(self, client: int, function: str) -> Request:
        # During a verification, a further event could flush one that the store withholds.
        if function == WRITE and self.has_streams and not self.is_verifying and self.draw() < STREAM_SHARE:
            return self.change_of_stream(WRITE)
        if function != WATCH:
            return super()._request(client, function)
        watcher = self._watchers[client]
        if watcher.waits_for is not None:  # watching anything else could replace a stalled subscription
            return watcher.request(watcher.waits_for)
        is_healed = self._ends is not None
        if not is_healed and self.draw() < REWIND_SHARE:
            key = self._recent_key()
            watcher.positions[key] = self.choose(BEGINNING, *self._acknowledged.get(key, ()))
            return watcher.request(key)
        unfinished = [key for key in self._keys_behind(watcher) if key not in self._live]
        watcher.follow_only(unfinished[-FOLLOWED_KEYS:] + self._live)
        candidates = self._keys_behind(watcher) or self._live
        return watcher.request(self.choose(*candidates))

    def _keys_behind(self, watcher: _Watcher) -> list[str]:
        """The followed keys with an acknowledged change that the watcher has not received."""
        return [key for key, position in watcher.positions.items() if position < self.newest(key)]

    def _validate(self, request: Request, answer: Any) -> None:
        if request.f == WATCH:
            parse_batch(answer, request.value)
        else:
            super()._validate(request, answer)

    def with_key(self, request: Request, key: Any) -> Request:
        return Request(WATCH, key, (BEGINNING,)) if request.f == WATCH else super().with_key(request, key)

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == WATCH:
            watcher = self._watchers[client]
            batch = parse_batch(answer, request.value)
            watcher.positions[request.key] = batch.position
            is_behind = batch.position < self.newest(request.key)
            watcher.waits_for = request.key if is_behind and not batch.events else None
        elif request.f != READ and not isinstance(answer, bool | None):
            insort(self._acknowledged.setdefault(request.key, []), parse_version(answer, ordered=True))

    def refused(self, client: int, request: Request) -> None:
        super().refused(client, request)
        if request.f == WATCH:  # the node may never serve this key
            self._watchers[client].waits_for = None

    def mark_end(self) -> None:
        self._ends = {key: self.newest(key) for key in self._acknowledged}

    def backlog(self, client: int) -> Backlog | None:
        watcher = self._watchers[client]
        ends = self._ends or {}
        behind = {key: position for key, position in watcher.positions.items() if position < ends.get(key, BEGINNING)}
        if not behind:
            return None
        size = sum(behind[key] < version <= ends[key] for key in behind for version in self._acknowledged[key])
        key = watcher.waits_for if watcher.waits_for in behind else next(iter(behind))
        return Backlog(watcher.request(key), size, f"watches {key} at version {behind[key]} of {ends[key]}")

    def last(self, client: int) -> list[Request]:
        reads = super().last(client)
        if STREAM_KEY in self._acknowledged:
            reads.append(Request(READ, STREAM_KEY))
        return [*reads, *(Request(WATCH, key, (BEGINNING,)) for key in reversed(self._acknowledged))]

    def resume(self, request: Request, answer: Any) -> Request | None:
        if request.f != WATCH:
            return None
        position = parse_batch(answer, request.value).position
        if position < self.newest(request.key):
            return Request(WATCH, request.key, (position,))
        return None


class CoalescedWatches(Watches):
    name = "coalesced-watch"
    about = "watchers may skip changes, but not the last"
    model = "coalesced-watch"
