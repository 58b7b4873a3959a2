"""Byte ranges of files, as (start, end) pairs."""

import errno
import os
from collections.abc import Iterable

PAGE = 4096


def whole_pages(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    return [(start - start % PAGE, end + -end % PAGE) for start, end in ranges]


def merge(ranges: list[tuple[int, int]]) -> list[tuple[int, int]]:
    merged: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    return merged


def gaps(ranges: list[tuple[int, int]], start: int, end: int) -> list[tuple[int, int]]:
    """The parts from ``start`` to ``end`` that none of the ranges covers."""
    edges = [start, *(edge for part in merge(ranges) for edge in part), end]
    parts = ((max(low, start), min(high, end)) for low, high in zip(edges[::2], edges[1::2], strict=True))
    return [(low, high) for low, high in parts if low < high]


def written_ranges(fd: int, until: int, since: int = 0) -> list[tuple[int, int]]:
    ranges = []
    end = since
    while end < until:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno != errno.ENXIO:  # only a hole follows
                raise
            break
        if start >= until:
            break
        end = min(until, os.lseek(fd, start, os.SEEK_HOLE))
        ranges.append((start, end))
    return ranges
