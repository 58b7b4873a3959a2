"""Which breakpoints a binary should have, where a process has mapped it, and how to write them there."""

import os
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from harness.programs.virtual.kernel.tracee import Process
from harness.programs.virtual.kernel.x86_64 import BREAKPOINT, PAGE
from harness.programs.virtual.questions import BreakpointOffsets


class Image:
    """The breakpoints that one binary should have, by their offsets in its file.

    A breakpoint has up to five purposes. ``uncovered``: no node has run the line yet. ``unsurveyed``: this node has not
    run it since the search for candidate triggers began. ``watched``: a trigger waits for it. ``interleaved``: the
    fault ``interleave`` may hold a thread of this node there. ``loader``: it reveals newly loaded libraries.
    ``original`` holds the byte that each possible breakpoint replaces.
    """

    def __init__(self, points: BreakpointOffsets) -> None:
        self.key = points.table
        self.original = points.original
        self.loader = points.loader
        self.uncovered = set(points.cover)
        self.watched = points.watch
        self.interleaved: dict[int, dict[int, str]] = defaultdict(dict)
        """Node -> offset -> the name of its site."""
        self.survey(points.survey)

    def survey(self, offsets: Collection[int]) -> None:
        """Begin a new survey, in which each node reports its first hit at each of these offsets."""
        self.unsurveyed: dict[int, set[int]] = defaultdict(lambda: set(offsets))

    def wanted(self, node: int) -> set[int]:
        return {*self.uncovered, *self.unsurveyed[node], *self.watched, *self.interleaved[node], *self.loader}

    def is_wanted(self, offset: int, node: int) -> bool:
        purposes = (self.uncovered, self.unsurveyed[node], self.watched, self.interleaved[node], self.loader)
        return any(offset in offsets for offsets in purposes)


class Mapping(NamedTuple):
    """An image's code in a process, at the addresses ``start`` to ``end``.

    An address is the file offset plus ``bias``.
    """

    start: int
    end: int
    bias: int
    image: Image


def write_breakpoints(
    process: Process, mapping: Mapping, planted: Iterable[int] = (), removed: Iterable[int] = ()
) -> None:
    """Set and remove breakpoints with one write per page, for speed. Each written page becomes a private copy."""
    original = mapping.image.original
    changes = {offset: original[offset] for offset in removed} | dict.fromkeys(planted, BREAKPOINT)
    with suppress(OSError):  # the process is dying
        for offsets in _by_page(mapping, sorted(changes)):
            first = offsets[0]
            before = os.pread(process.memory, offsets[-1] + 1 - first, first + mapping.bias)
            if not before:
                return
            code = bytearray(before)
            for offset in offsets:
                code[offset - first] = changes[offset]
            if code != before:
                os.pwrite(process.memory, code, first + mapping.bias)


def _by_page(mapping: Mapping, offsets: list[int]) -> Iterator[list[int]]:
    """Group the sorted offsets by page, and leave out those outside the mapping."""
    index = bisect_left(offsets, mapping.start - mapping.bias)
    end = bisect_left(offsets, mapping.end - mapping.bias)
    while index < end:
        address = offsets[index] + mapping.bias
        next_page = address - address % PAGE + PAGE
        next_index = bisect_left(offsets, next_page - mapping.bias, index, end)
        yield offsets[index:next_index]
        index = next_index
