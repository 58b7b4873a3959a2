"""The levels engine: linearizability of grow-only sets in O(n log n), at any concurrency.

* The sets that were read must form a chain L0 ⊂ L1 ⊂ L2 …, where L0 is the initial set. An element's level is that of the
  smallest set containing it. An element that nobody read is above all levels.
* The new elements of Li are added in an interval [p_i, q_i] between the reads of lower levels and those of level i. So every
  read of a lower level is called by p_i, and every read of level i returns at q_i or later. Every add of a new element
  returns at p_i or later, and some add of it is called by q_i. Adds of unread elements return after all reads are called.
* Calls thus bound p_1 <= q_1 <= p_2 <= … from below, and returns from above. A solution exists iff the earliest possible times
  satisfy the upper bounds, so one pass decides. Otherwise the two operations that gave the conflicting bounds are the proof.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value


class SetFinding(msgspec.Struct):
    """A violation: its rule, the operations that force it, and why in prose."""

    rule: str
    ops: tuple[Op, ...]
    because: tuple[str, ...]


class _Level(msgspec.Struct):
    """The operations that bound the interval before a level's reads."""

    returned_first: Op | None = None
    """The read of this level, or a higher one, that returned first."""
    called_last: Op | None = None
    """The read of this level, or a lower one, that was called last."""
    added_first: Op | None = None
    """The add of a new element that returned first."""
    needed_last: Op | None = None
    """Take the earliest add of each new element: this is the one among them that was called last."""


def check_set(ops: Iterable[Op], init: frozenset[Any]) -> SetFinding | None:
    """Check the ``add`` and ``read`` operations of one set that began as ``init``. Returns None if they are legal."""
    reads = [op for op in ops if op.f == "read" and op.result is not UNKNOWN]
    adds = [op for op in ops if op.f == "add" and op.value not in init]
    content = {id(read): frozenset(read.result or ()) for read in reads}
    for read in reads:
        if len(content[id(read)]) < len(read.result or ()):
            return SetFinding("twice-in-set", (read,), ())
    reads.sort(key=lambda read: len(content[id(read)]))
    chain = [init]
    numbered: list[tuple[int, Op]] = []
    for read in reads:
        if not chain[-1] <= content[id(read)]:
            return _explain_fork(read, chain[-1], numbered, content)
        if len(chain[-1]) < len(content[id(read)]):
            chain.append(content[id(read)])
        numbered.append((len(chain) - 1, read))
    level_of = dict.fromkeys(init, 0)
    for number in range(1, len(chain)):
        level_of |= dict.fromkeys(chain[number] - chain[number - 1], number)
    phantom = set(level_of) - init - {op.value for op in adds}
    if phantom:
        element = min(phantom, key=repr)
        read = next(read for read in reads if element in content[id(read)])
        return SetFinding("phantom-read", (read,), (f"nobody added {show_value(element)}",))
    return _check_intervals(_levels(numbered, adds, level_of, len(chain)), content)


def _levels(numbered: list[tuple[int, Op]], adds: list[Op], level_of: dict[Any, int], count: int) -> list[_Level]:
    """The bounds of each level. The last level holds the unread elements."""
    levels = [_Level() for _ in range(count + 1)]
    for number, read in numbered:
        level = levels[number]
        if level.returned_first is None or read.ret < level.returned_first.ret:
            level.returned_first = read
        if level.called_last is None or read.call > level.called_last.call:
            level.called_last = read
    first: dict[Any, Op] = {}
    for op in adds:
        level = levels[level_of.get(op.value, count)]
        if not op.pending and (level.added_first is None or op.ret < level.added_first.ret):
            level.added_first = op
        if op.value in level_of and (op.value not in first or op.call < first[op.value].call):
            first[op.value] = op
    for op in first.values():
        level = levels[level_of[op.value]]
        if level.needed_last is None or op.call > level.needed_last.call:
            level.needed_last = op
    return levels


def _check_intervals(levels: list[_Level], content: dict[int, frozenset[Any]]) -> SetFinding | None:
    """Give each interval the earliest position that its bounds allow."""
    latest: Op | None = None
    for level in levels:
        if _precedes(level.added_first, latest):
            return _explain(level.added_first, latest, levels, content)
        latest = _later(latest, level.needed_last)
        if _precedes(level.returned_first, latest):
            return _explain(level.returned_first, latest, levels, content)
        latest = _later(latest, level.called_last)
    return None


def _precedes(early: Op | None, late: Op | None) -> bool:
    return early is not None and late is not None and early.ret < late.call


def _later(one: Op | None, other: Op | None) -> Op | None:
    if one is None or other is None:
        return one or other
    return other if other.call > one.call else one


def _explain(early: Op | None, late: Op | None, levels: list[_Level], content: dict[int, frozenset[Any]]) -> SetFinding:
    """``early`` returned before ``late`` was called, yet the reads put ``late`` first."""
    assert early is not None
    assert late is not None
    if late.f == "read" and early.f == "add":
        missing = show_value(early.value)
        why = f"{missing} was added before the read began, but the read lacks it"
        return SetFinding("lost-element", (early, late), (why,))
    if late.f == "read":
        missing = _one_of(content[id(early)] - content[id(late)])
        return SetFinding(
            "lost-element", (early, late), (f"an earlier read contained {missing}, but a later read does not",)
        )
    if early.f == "read":
        return SetFinding(
            "read-from-future", (early, late), (f"{show_value(late.value)} was read before it was added",)
        )
    between = next(
        level.returned_first
        for level in levels
        if level.returned_first is not None
        and late.value in content[id(level.returned_first)]
        and early.value not in content[id(level.returned_first)]
    )
    reason = (
        f"a read contains {show_value(late.value)} but not {show_value(early.value)}, whose add had completed before "
        "the other add began"
    )
    return SetFinding("lost-element", (early, late, between), (reason,))


def _explain_fork(
    read: Op, below: frozenset[Any], numbered: list[tuple[int, Op]], content: dict[int, frozenset[Any]]
) -> SetFinding:
    missing = _one_of(below - content[id(read)])
    if not numbered:
        return SetFinding("lost-element", (read,), (f"the set began with {missing}, which the read lacks",))
    other = next(other for _, other in reversed(numbered) if not content[id(other)] <= content[id(read)])
    more = _one_of(content[id(read)] - content[id(other)])
    missing = _one_of(content[id(other)] - content[id(read)])
    why = f"the first read contains {missing} but not {more}; the second contains {more} but not {missing}"
    return SetFinding("forked-sets", (other, read), (why,))


def _one_of(elements: frozenset[Any]) -> str:
    return show_value(min(elements, key=repr)) if elements else "nothing"
