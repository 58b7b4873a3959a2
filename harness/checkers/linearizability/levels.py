"""The levels engine: linearizability of grow-only sets in O(n log n), at any concurrency.

* The sets that were read must form a chain L0 ⊂ L1 ⊂ L2 …, where L0 is the initial set. An element's level is that of
  the smallest set containing it. An element that nobody read is above all levels.
* The new elements of Li are added in an interval [p_i, q_i] between the reads of lower levels and those of level i. So
  every read of a lower level is called by p_i, and every read of level i returns at q_i or later. Every add of a new
  element returns at p_i or later, and some add of it is called by q_i. Adds of unread elements return after all reads
  are called.
* Calls thus bound p_1 <= q_1 <= p_2 <= … from below, and returns from above. A solution exists iff the earliest
  possible times satisfy the upper bounds, so one pass decides. Otherwise the two operations that gave the conflicting
  bounds are the proof.
"""

from collections.abc import Iterable
from functools import partial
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
    """The operations that bound the interval before a level's reads."""

    returned_first: Op | None
    called_last: Op | None
    added_first: Op | None
    needed_last: Op | None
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
    if phantom := set(level_of) - init - {op.value for op in adds}:
        element = min(phantom, key=repr)
        read = next(read for read in reads if element in content[id(read)])
        return SetFinding("phantom-read", (read,), (f"nobody added {show_value(element)}",))
    return _check_intervals(_levels(numbered, adds, level_of, len(chain)), content)


def _levels(numbered: list[tuple[int, Op]], adds: list[Op], level_of: dict[Any, int], count: int) -> list[_Level]:
    """The bounds of each level. The last level holds the unread elements."""
    reads: list[list[Op]] = [[] for _ in range(count + 1)]
    for number, read in numbered:
        reads[number].append(read)
    added: list[list[Op]] = [[] for _ in reads]
    earliest: list[dict[Any, Op]] = [{} for _ in reads]
    for op in adds:
        number = level_of.get(op.value, count)
        if not op.pending:
            added[number].append(op)
        if number < count and op.call < earliest[number].setdefault(op.value, op).call:
            earliest[number][op.value] = op
    first = partial(min, key=attrgetter("ret"), default=None)
    last = partial(max, key=attrgetter("call"), default=None)
    return [
        _Level(first(reads[n]), last(reads[n]), first(added[n]), last(earliest[n].values())) for n in range(count + 1)
    ]


def _check_intervals(levels: list[_Level], content: dict[int, frozenset[Any]]) -> SetFinding | None:
    """Give each interval the earliest position that its bounds allow."""
    latest: Op | None = None
    for level in levels:
        for early, late in ((level.added_first, level.needed_last), (level.returned_first, level.called_last)):
            if early and latest and early.ret < latest.call:
                return _explain(early, latest, levels, content)
            if late and (latest is None or late.call > latest.call):
                latest = late
    return None


def _explain(early: Op, late: Op, levels: list[_Level], content: dict[int, frozenset[Any]]) -> SetFinding:
    """``early`` returned before ``late`` was called, yet the reads put ``late`` first."""
    if late.f == "read" and early.f == "add":
        why = f"{show_value(early.value)} was added before the read began, but the read lacks it"
        return SetFinding("lost-element", (early, late), (why,))
    if late.f == "read":
        why = f"an earlier read contained {_one_of(content[id(early)] - content[id(late)])}, but a later read does not"
        return SetFinding("lost-element", (early, late), (why,))
    if early.f == "read":
        why = f"{show_value(late.value)} was read before it was added"
        return SetFinding("read-from-future", (early, late), (why,))
    reads = [level.returned_first for level in levels if level.returned_first]
    between = next(read for read in reads if late.value in content[id(read)] and early.value not in content[id(read)])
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
