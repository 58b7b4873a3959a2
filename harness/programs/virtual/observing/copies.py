"""Tracks where the followed values lie on a node's disk, and whether a power cut could take them."""

import os
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.observing.values import Hit, ValueFinder
from harness.record.observations import Copy

CHUNK_BYTES = 1 << 22
MAX_COPIES = 500
"""For each value and node. Beyond that, the oldest unsynced copies are forgotten."""


class _Place(NamedTuple):
    inode: Inode
    start: int
    content: bytes


class Best(NamedTuple):
    state: Copy
    path: str


class Copies:
    def __init__(self, volume: Volume, finder: ValueFinder) -> None:
        self._volume = volume
        self._finder = finder
        self._places: dict[str, dict[_Place, bool]] = {}
        """Value -> its places, each with whether the bytes there have been synced."""
        self._best: dict[str, Best] = {}

    def find_in(self, inode: Inode, start: int, end: int) -> list[Hit]:
        """Look for the values in and across the edges of a range. Returns the hits, with offsets from ``start``."""
        if not self._finder:
            return []
        margin = self._finder.longest_bytes
        first = max(0, start - margin)
        data = read_file(self._volume, inode, first, end + margin - first)
        hits = []
        for value, low, high in self._finder.hits(data):
            if first + high > start and first + low < end:
                self._add(value, _Place(inode, first + low, data[low:high]))
                hits.append(Hit(value, max(0, first + low - start), first + high - start))
        return hits

    def _add(self, value: str, place: _Place) -> None:
        places = self._places.setdefault(value, {})
        places.setdefault(place, False)
        if len(places) > MAX_COPIES:
            del places[min(places, key=places.__getitem__)]

    def find_everywhere(self) -> None:
        """A power cut can bring back bytes that were overwritten or removed."""
        for inode in self._volume.files() if self._finder else ():
            for start, end in self._volume.written(inode):
                for at in range(start, end, CHUNK_BYTES):
                    self.find_in(inode, at, min(end, at + CHUNK_BYTES))

    def changes(self) -> Iterator[tuple[str, Best]]:
        """The values whose best copy has changed its state since the last call."""
        for value, places in self._places.items():
            before = self._best.get(value, Best(Copy.ABSENT, ""))
            best = self._best_of(places) or Best(Copy.ABSENT, before.path)
            self._best[value] = best
            if best.state != before.state:
                yield value, best

    def _best_of(self, places: dict[_Place, bool]) -> Best | None:
        for place in [place for place in places if not self._exists(place)]:
            del places[place]
        for place, was_synced in places.items():
            places[place] = was_synced or not (_is_unsynced(place) or _has_failed(place))
        named = [
            Best(self._state(place, places[place]), place.inode.relative_path())
            for place in places
            if place.inode.links
        ]
        best = max(named, key=lambda one: one.state, default=None)
        # While a file is being replaced, a power cut would bring the old one back.
        can_return = any(is_synced and not place.inode.links for place, is_synced in places.items())
        if best is not None and best.state is Copy.UNNAMED and can_return:
            return Best(Copy.SYNCED, best.path)
        return best

    def _exists(self, place: _Place) -> bool:
        inode = place.inode
        has_name = inode.links or inode.undo_links
        return bool(has_name) and read_file(self._volume, inode, place.start, len(place.content)) == place.content

    def _state(self, place: _Place, is_synced: bool) -> Copy:
        if is_synced:
            return Copy.SYNCED if self._volume.has_durable_name(place.inode) else Copy.UNNAMED
        return Copy.FAILED if _has_failed(place) else Copy.UNSYNCED


def _is_unsynced(place: _Place) -> bool:
    end = place.start + len(place.content)
    return any(change.length and change.offset < end and place.start < change.end for change in place.inode.unsynced)


def _has_failed(place: _Place) -> bool:
    return place.inode.failed_pages.overlaps(place.start, place.start + len(place.content))


def read_file(volume: Volume, inode: Inode, offset: int, size: int) -> bytes:
    """Unlike ``Volume.read``, this leaves no descriptor open, which would keep the node from executing the file."""
    with suppress(FileNotFoundError), volume.path(inode).open("rb", buffering=0) as file:
        return os.pread(file.fileno(), size, offset)
    return b""
