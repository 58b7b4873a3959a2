"""List ranking: put the items of many linked lists (*chains*) in order, without a Python step for each link.

Items are numbers, and each has at most one predecessor and one successor. The links 4 -> 2, 2 -> 0 and 1 -> 3 form the
chains [4, 2, 0] and [1, 3]. Item 0 has the *head* 4 and the *depth* 2.

The method takes linear time (Reid-Miller, ACM SPAA 1994):

1. The heads and some random items become *rulers*. They cut the chains into short *segments*.
2. All segments are walked at once, with one array operation per step.
3. Only the rulers are then ranked, by pointer doubling.
"""

import msgspec
import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.int64]
Flags = NDArray[np.bool_]

LINKS_PER_RULER = 64
"""The mean length of a segment."""
_NONE = -1


class Chains(msgspec.Struct, eq=False):
    head: Ints
    """Item -> the first item of its chain. An item without links is its own head."""
    depth: Ints
    """Item -> its distance from its head."""
    linked: Ints
    """The items of all chains, chain after chain. Items on a cycle or without links are left out."""
    is_head: Flags
    """For each element of ``linked``, whether a chain starts there."""


class _Segments(msgspec.Struct, eq=False):
    """Segments are numbered like their rulers."""

    of_item: Ints
    """Item -> its segment, or _NONE."""
    distance: Ints
    """Item -> its distance from its segment's ruler."""
    following: Ints
    """Segment -> the next segment, or _NONE."""
    length: Ints
    """Segment -> its length, if another one follows."""


def rank_chains(source: Ints, target: Ints, size: int) -> Chains:
    """Rank the items below ``size``, given the links ``source[i] -> target[i]``."""
    successor = np.full(size, _NONE, np.int64)
    successor[source] = target
    has_predecessor = _flags(target, size)
    heads = source[~has_predecessor[source]]
    is_ruler = _flags(heads, size)
    is_chosen = np.random.default_rng(0).random(len(target)) < 1 / LINKS_PER_RULER
    is_ruler[target[is_chosen]] = True
    rulers = np.flatnonzero(is_ruler)

    segments = _walk_segments(successor, rulers, is_ruler)
    first_segment, ruler_depth = _rank_segments(segments, starts=segments.of_item[heads])

    # A cycle either has no ruler, or it has no first segment.
    items = np.flatnonzero(segments.of_item != _NONE)
    items = items[first_segment[segments.of_item[items]] != _NONE]
    segment = segments.of_item[items]
    chain = first_segment[segment]
    head = np.arange(size)
    head[items] = rulers[chain]
    depth = segments.distance
    depth[items] += ruler_depth[segment]

    # Lay the chains end to end: an item's position follows from the lengths of the chains before its own.
    chain_length = np.bincount(chain, minlength=len(rulers))
    chain_start = np.cumsum(chain_length) - chain_length
    linked = np.empty(len(items), np.int64)
    linked[chain_start[chain] + depth[items]] = items
    return Chains(head, depth, linked, is_head=_flags(chain_start[chain_length > 0], len(items)))


def _walk_segments(successor: Ints, rulers: Ints, is_ruler: Flags) -> _Segments:
    """Walk from each ruler to the next one, or to the end of its chain."""
    segments = _Segments(
        of_item=np.full(len(successor), _NONE, np.int64),
        distance=np.zeros(len(successor), np.int64),
        following=np.full(len(rulers), _NONE, np.int64),
        length=np.zeros(len(rulers), np.int64),
    )
    walking = np.arange(len(rulers))  # the segments whose end has not been found
    item = rulers  # how far each of them has got
    steps = 0
    while len(walking):
        segments.of_item[item] = walking
        segments.distance[item] = steps
        item = successor[item]
        steps += 1
        exists = item != _NONE
        at_ruler = exists & is_ruler[item]
        segments.following[walking[at_ruler]] = segments.of_item[item[at_ruler]]
        segments.length[walking[at_ruler]] = steps
        continues = exists & ~at_ruler
        walking = walking[continues]
        item = item[continues]
    return segments


def _rank_segments(segments: _Segments, starts: Ints) -> tuple[Ints, Ints]:
    """For each segment: the first segment of its chain (_NONE on a cycle), and the number of items before it."""
    count = len(segments.following)
    ancestor = np.arange(count)  # at first the previous segment, if there is one
    distance = np.zeros(count, np.int64)  # from the ancestor
    followed = np.flatnonzero(segments.following != _NONE)
    ancestor[segments.following[followed]] = followed
    distance[segments.following[followed]] = segments.length[followed]
    for _ in range(count.bit_length() + 1):  # each pass doubles the distance covered
        further = ancestor[ancestor]
        distance += distance[ancestor]
        if (further == ancestor).all():
            break
        ancestor = further
    is_start = _flags(starts, count)
    return np.where(is_start[ancestor], ancestor, _NONE), distance


def _flags(positions: Ints, size: int) -> Flags:
    flags = np.zeros(size, np.bool_)
    flags[positions] = True
    return flags
