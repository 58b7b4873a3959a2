"""Byte ranges of files, as (start, end) pairs."""

import errno
import os
from collections.abc import Iterable

PAGE = 4096


def whole_pages(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Round each range outwards to page boundaries."""
    return [(start - start % PAGE, end + -end % PAGE) for start, end in ranges]


def merge(ranges: list[tuple[int, int]]) -> list[tuple[int, int]]:
    """Sort the ranges, and join those that overlap or touch."""
    merged: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if merged and start <= merged[-1][1]:
            last_start, last_end = merged[-1]
            merged[-1] = (last_start, max(end, last_end))
        else:
            merged.append((start, end))
    return merged


def gaps(ranges: list[tuple[int, int]], start: int, end: int) -> list[tuple[int, int]]:
    """The parts from ``start`` to ``end`` that none of the ranges covers."""
    uncovered = []
    position = start
    for low, high in merge(ranges):
        if position < min(low, end):
            uncovered.append((position, min(low, end)))
        position = max(position, high)
    if position < end:
        uncovered.append((position, end))
    return uncovered


def written_ranges(fd: int, until: int, since: int = 0) -> list[tuple[int, int]]:
    """The parts of a sparse file that are not holes."""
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


def copy_range(source: int, target: int, start: int, end: int) -> None:
    """Copy these bytes to the same offsets. One ``sendfile`` may copy only a part, as when a signal arrives."""
    os.lseek(target, start, os.SEEK_SET)
    while start < end and (sent := os.sendfile(target, source, start, end - start)):
        start += sent
