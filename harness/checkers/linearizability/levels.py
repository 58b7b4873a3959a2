"""The levels engine: linearizability of grow-only sets in O(n log n), at any concurrency.

The sets that were read must form a chain in which each contains the one before it. Each of them is a *level*. Level 0
is the initial set, and an extra level at the top holds the elements that nobody read. Every legal order then consists
of the same *phases*: for each level, the adds of its new elements, and then its reads. For example::

    read {} | add 1, add 2 | read {1 2} | add 3 | read {1 2 3} | add 4

The order within a phase is free. So the history is legal unless an operation returned before one of an earlier phase
was called, and those two operations are then the proof.

If an element is added several times, none of its adds can come before its phase, but only one must be in it. The one
that was called first is the best choice, and the others change nothing afterwards.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise
from operator import attrgetter
from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value


class SetFinding(msgspec.Struct):
    """A violation: its rule, the operations that force it, and why in prose."""

    rule: str
    ops: tuple[Op, ...]
    because: tuple[str, ...]


class _Level(msgspec.Struct):
    elements: frozenset[Any]
    reads: list[Op] = []
    """The reads that returned exactly these elements."""


class _Phase(msgspec.Struct):
    not_earlier: list[Op]
    """The operations that cannot take effect before this phase."""
    not_later: list[Op]
    """The operations that must have taken effect by its end."""


def check_set(ops: Iterable[Op], init: frozenset[Any]) -> SetFinding | None:
    """Check the ``add`` and ``read`` operations of one set that began as ``init``. Returns None if they are legal."""
    reads = [op for op in ops if op.f == "read" and op.result is not UNKNOWN]
    adds = [op for op in ops if op.f == "add" and op.value not in init]
    contents = {id(read): _elements(read) for read in reads}
    for read in reads:
        if len(contents[id(read)]) < len(read.result or ()):
            return SetFinding("twice-in-set", (read,), ())

    reads.sort(key=lambda read: len(contents[id(read)]))
    levels = [_Level(init)]
    for read in reads:
        elements = contents[id(read)]
        if not levels[-1].elements <= elements:
            return _explain_fork(read, levels[-1])
        if len(levels[-1].elements) < len(elements):
            levels.append(_Level(elements))
        levels[-1].reads.append(read)

    never_added = levels[-1].elements - init - {op.value for op in adds}
    if never_added:
        element = min(never_added, key=repr)
        read = next(read for read in reads if element in contents[id(read)])
        return SetFinding("phantom-read", (read,), (f"nobody added {show_value(element)}",))
    return _check_real_time(levels, adds)


def _elements(read: Op) -> frozenset[Any]:
    return frozenset(read.result or ())


def _phases(levels: list[_Level], adds: list[Op]) -> Iterator[_Phase]:
    level_of: dict[Any, int] = {}
    for number, (below, level) in enumerate(pairwise(levels), 1):
        level_of |= dict.fromkeys(level.elements - below.elements, number)
    top = len(levels)
    adds_by_level: dict[int, list[Op]] = defaultdict(list)
    for add in adds:
        adds_by_level[level_of.get(add.value, top)].append(add)

    for number, level in enumerate(levels):
        yield _Phase(not_earlier=adds_by_level[number], not_later=_first_of_each_element(adds_by_level[number]))
        yield _Phase(not_earlier=level.reads, not_later=level.reads)
    yield _Phase(not_earlier=adds_by_level[top], not_later=[])


def _first_of_each_element(adds: list[Op]) -> list[Op]:
    first: dict[Any, Op] = {}
    for add in adds:
        if add.value not in first or add.call < first[add.value].call:
            first[add.value] = add
    return list(first.values())


def _check_real_time(levels: list[_Level], adds: list[Op]) -> SetFinding | None:
    """Find an operation that returned before one of an earlier phase was called."""
    called_last: Op | None = None  # in the phases so far
    for phase in _phases(levels, adds):
        returned_first = min(phase.not_earlier, key=attrgetter("ret"), default=None)
        if returned_first and called_last and returned_first.ret < called_last.call:
            return _explain(returned_first, called_last, levels)
        for op in phase.not_later:
            if called_last is None or op.call > called_last.call:
                called_last = op
    return None


def _explain(early: Op, late: Op, levels: list[_Level]) -> SetFinding:
    """``early`` returned before ``late`` was called, yet the reads put ``late`` first."""
    if late.f == "read" and early.f == "add":
        why = f"{show_value(early.value)} was added before the read began, but the read lacks it"
        return SetFinding("lost-element", (early, late), (why,))
    if late.f == "read":
        why = f"an earlier read contained {_one_of(_elements(early) - _elements(late))}, but a later read does not"
        return SetFinding("lost-element", (early, late), (why,))
    if early.f == "read":
        why = f"{show_value(late.value)} was read before it was added"
        return SetFinding("read-from-future", (early, late), (why,))
    level = next(level for level in levels if late.value in level.elements)
    between = min(level.reads, key=attrgetter("ret"))
    reason = (
        f"a read contains {show_value(late.value)} but not {show_value(early.value)}, whose add had completed before "
        "the other add began"
    )
    return SetFinding("lost-element", (early, late, between), (reason,))


def _explain_fork(read: Op, below: _Level) -> SetFinding:
    """``read`` lacks an element of the level below it."""
    missing = _one_of(below.elements - _elements(read))
    if not below.reads:
        return SetFinding("lost-element", (read,), (f"the set began with {missing}, which the read lacks",))
    more = _one_of(_elements(read) - below.elements)
    why = f"the first read contains {missing} but not {more}; the second contains {more} but not {missing}"
    return SetFinding("forked-sets", (below.reads[-1], read), (why,))


def _one_of(elements: frozenset[Any]) -> str:
    return show_value(min(elements, key=repr)) if elements else "nothing"
