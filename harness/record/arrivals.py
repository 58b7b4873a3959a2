"""Reads from a run's record which messages each node has sent, and when they arrived. Only virtual time records them."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from math import inf
from operator import attrgetter
from pathlib import Path

import msgspec

from harness.record.wire import WIRE

_SENT = attrgetter("sent_ns")
_ARRIVED = attrgetter("arrived_ns")


class Transmission(msgspec.Struct, frozen=True, gc=False):
    """The bytes of one send to one node. Times count from the start of the load."""

    sent_ns: int
    arrived_ns: float
    """Infinite if it has not reached a socket."""
    source: str
    target: str
    size: int
    preview: str
    """Its first bytes, with a dot for each one that is not printable."""


def read_transmissions(directory: Path, started_ns: int) -> Iterator[Transmission]:
    path = directory / WIRE
    whole_lines, _, _ = path.read_bytes().rpartition(b"\n") if path.is_file() else (b"", b"", b"")
    for row in msgspec.json.Decoder().decode_lines(whole_lines):
        if row[0] != "message":
            continue
        _, sent_ns, arrived_ns, source, target, size, preview, *more = row
        if more and len(more[0]) > len(preview):
            preview = more[0]
        arrival_ns = inf if arrived_ns is None else arrived_ns - started_ns
        yield Transmission(sent_ns - started_ns, arrival_ns, source, target, size, preview)


def sent_between(transmissions: list[Transmission], from_ns: float, until_ns: float) -> list[Transmission]:
    """A part of a list that is in the order of sending. Both limits are included."""
    begin = bisect_left(transmissions, from_ns, key=_SENT)
    return transmissions[begin : bisect_right(transmissions, until_ns, key=_SENT)]


class Arrivals:
    """Most runs need only some of its indexes."""

    def __init__(self, transmissions: Iterable[Transmission]) -> None:
        self.all = sorted(transmissions, key=_SENT)

    @cached_property
    def _by_arrival(self) -> list[Transmission]:
        return sorted(self.all, key=_ARRIVED)

    @cached_property
    def _by_link(self) -> dict[tuple[str, str], list[Transmission]]:
        by_link = defaultdict(list)
        for one in self.all:
            by_link[one.source, one.target].append(one)
        return by_link

    @cached_property
    def _by_source(self) -> dict[str, list[Transmission]]:
        by_source = defaultdict(list)
        for one in self.all:
            if one.source != one.target:
                by_source[one.source].append(one)
        return by_source

    @cached_property
    def _by_target(self) -> dict[str, list[Transmission]]:
        by_target = defaultdict(list)
        for one in self._by_arrival:
            by_target[one.target].append(one)
        return by_target

    def arrived_between(self, after_ns: int, until_ns: int) -> list[Transmission]:
        """In the order of arrival. Only the second limit is included."""
        begin = bisect_right(self._by_arrival, after_ns, key=_ARRIVED)
        return self._by_arrival[begin : bisect_right(self._by_arrival, until_ns, key=_ARRIVED)]

    def received(self, node: str, time_ns: int, limit: int) -> list[Transmission]:
        """The last messages that had reached the node by then. The latest comes first."""
        arrivals = self._by_target.get(node, [])
        end = bisect_right(arrivals, time_ns, key=_ARRIVED)
        return arrivals[max(0, end - limit) : end][::-1]

    def sent(self, source: str, target: str, from_ns: float, until_ns: float) -> list[Transmission]:
        """In the order in which they were sent. Both limits are included."""
        return sent_between(self._by_link.get((source, target), []), from_ns, until_ns)

    def first_sent(self, source: str, target: str, from_ns: float, until_ns: float) -> Transmission | None:
        """The first of those that ``sent`` returns."""
        link = self._by_link.get((source, target), [])
        position = bisect_left(link, from_ns, key=_SENT)
        return link[position] if position < len(link) and link[position].sent_ns <= until_ns else None

    def next_addressees(self, node: str, from_ns: int, until_ns: int) -> set[str]:
        """Where the node's next message in that time goes. Messages of one size in a row are taken for a broadcast."""
        sent = self._by_source.get(node, [])
        begin = bisect_left(sent, from_ns, key=_SENT)
        addressees: set[str] = set()
        for position in range(begin, len(sent)):
            one = sent[position]
            if one.sent_ns > until_ns or one.size != sent[begin].size or one.target in addressees:
                break
            addressees.add(one.target)
        return addressees
