"""Periods of time, as sorted lists of (begin, end) in ns that do not overlap."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from operator import itemgetter

Period = tuple[int, int]
_END = itemgetter(1)


def total_ns(periods: Iterable[Period]) -> int:
    return sum(end - begin for begin, end in periods)


def merged(periods: Iterable[Period]) -> list[Period]:
    """Sort the periods, and join those that overlap or touch."""
    joined: list[Period] = []
    for begin, end in sorted(periods):
        if joined and begin <= joined[-1][1]:
            last_begin, last_end = joined[-1]
            joined[-1] = (last_begin, max(last_end, end))
        else:
            joined.append((begin, end))
    return joined


def split(periods: Iterable[Period], by: Sequence[Period]) -> tuple[list[Period], list[Period]]:
    """The parts of ``periods`` that lie inside ``by``, and those that lie outside."""
    if not by:
        return [], [(begin, end) for begin, end in periods if begin < end]
    inside = []
    outside = []
    for begin, end in periods:
        index = bisect_right(by, begin, key=_END)
        while index < len(by) and by[index][0] < end:
            other_begin, other_end = by[index]
            if begin < other_begin:
                outside.append((begin, other_begin))
            inside.append((max(begin, other_begin), min(end, other_end)))
            begin = other_end
            index += 1
        if begin < end:
            outside.append((begin, end))
    return inside, outside
