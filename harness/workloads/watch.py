"""Clients change the keys of a versioned store and watch them.

Each client resumes a key from the last version that it received, at whichever node it then uses. Some watches begin at an
earlier version instead, so that they meet restored and compacted history.
"""

from contextlib import suppress
from typing import Any, ClassVar

from harness.workloads.version_replies import CAS, DELETE, READ, WATCH, WRITE, parse_batch, parse_version
from harness.workloads.versions import Versions
from harness.workloads.workload import Request

REWIND_SHARE = 0.25
FOLLOWED_KEYS = 3
"""A client follows this many retired keys to their end. It gives up older ones, to keep up with a surge of writes."""


class Watches(Versions):
    name = "watch"
    about = "watchers must receive every change, once and in order"
    needs = (READ, WRITE, DELETE, WATCH)
    model = "versioned-watch"
    settings: ClassVar[dict[str, int]] = {"keys": 2, "writes": 0}
    mix: ClassVar[dict[str, float]] = {WATCH: 0.4, WRITE: 0.3, DELETE: 0.2, READ: 0.1}
    changes_per_key = (4, 16, 32, 64)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._positions: dict[int, dict[str, int]] = {}
        """Client -> a key that it follows -> the version after which it resumes."""
        self._acknowledged: dict[str, list[int]] = {}

    def _newest(self, key: str) -> int:
        return max(self._acknowledged.get(key, ()), default=0)

    def _request(self, client: int, function: str) -> Request:
        if function != WATCH:
            return super()._request(client, function)
        if self.draw() < REWIND_SHARE:
            key = self._recent_key()
            return Request(WATCH, key, (self.choose(0, *self._acknowledged.get(key, ())),))
        positions = self._positions.get(client, {})
        unfinished = [key for key in positions if key not in self._live and positions[key] < self._newest(key)]
        positions = {key: positions.get(key, 0) for key in (*unfinished[-FOLLOWED_KEYS:], *self._live)}
        self._positions[client] = positions
        behind = [key for key in positions if positions[key] < self._newest(key)]
        key = self.choose(*(behind or positions))
        return Request(WATCH, key, (positions[key],))

    def answered(self, client: int, request: Request, answer: Any) -> None:
        with suppress(ValueError):  # a delete may return no version, and the checker reports any other shape
            if request.f == WATCH:
                self._positions.setdefault(client, {})[request.key] = parse_batch(answer, request.value).position
            elif request.f in (WRITE, CAS, DELETE):
                self._acknowledged.setdefault(request.key, []).append(parse_version(answer, ordered=True))

    def last(self, client: int) -> list[Request]:
        return [*super().last(client), *(Request(WATCH, key, (0,)) for key in reversed(self._acknowledged))]


class CoalescedWatches(Watches):
    name = "coalesced-watch"
    about = "watchers may skip changes, but not the last"
    model = "coalesced-watch"
