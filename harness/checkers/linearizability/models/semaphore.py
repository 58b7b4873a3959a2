"""A semaphore: clients acquire and release permits.

Rules
* linearizability/too-many-permits: a semaphore grants no more permits than it has.
* linearizability/nothing-to-release: a release succeeds only while a permit is held.
"""

import heapq
from bisect import bisect_left
from typing import Any

from harness.checkers.linearizability.history import History, Op, by_key
from harness.checkers.linearizability.models.fields import field, number
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Illegal, Model

_CALL = 0
_RETURN = 1
"""Sorts after a call of the same time, so that the two operations are concurrent."""


def permits(op: Op) -> int:
    """The operation's number of permits; 1 by default."""
    count = number(op.value if isinstance(op.value, (int, str)) else field(op.value, "permits", "count", "n"))
    return count if isinstance(count, int) and not isinstance(count, bool) else 1


class Semaphore(Model):
    """No more permits are held than exist, and any client may release them.

    Without ``--init``, their number is inferred.
    """

    name = "semaphore"
    about = "acquire and release (of one permit, or of a number of them); --init gives the number of permits"
    queries = frozenset()
    uses_process = False
    functions = frozenset({"acquire", "release"})
    keyed = True

    def __init__(self, init: Any = None) -> None:
        self.permits: int | None = None if init is None else int(init)
        self.init = 0

    def describe(self, state: Any) -> str:
        return f"{state} permits out"

    def step(self, state: Any, op: Op) -> Any:
        count = permits(op)
        if op.f == "acquire":
            if self.permits is not None and state + count > self.permits:
                return Illegal(f"cannot acquire {count}: {state} of {self.permits} permits are held")
            return state + count
        if op.f != "release":
            return Illegal(f"a semaphore does not support the function {op.f!r}")
        if state >= count:
            return state - count
        return Illegal(f"cannot release {count}: {state} permits are held")

    def check_history(self, history: History) -> Result | None:
        """Decide without the search if every operation moves one permit. Otherwise the search needs ``--init``."""
        if any(permits(op) != 1 for op in history.ops):
            total = sum(permits(op) for op in history.ops if op.f == "acquire")
            unknown = Result(None, f"say how many permits there are: --init 1 to {total}", self.name)
            return unknown if self.permits is None else None
        needed = 0
        for key, ops in by_key(history.ops).items():
            capacity = len(ops) + 1 if self.permits is None else self.permits
            if stuck := first_impossible(ops, capacity):
                return self._violation(key, stuck, capacity)
            if self.permits is None:
                needed = max(needed, fewest_permits(ops))
        size = f"{needed} or more" if self.permits is None else str(self.permits)
        return Result(True, f"{len(history.ops)} operations are legal for a semaphore of {size}", self.name)

    def _violation(self, key: Any, op: Op, most: int) -> Result:
        if op.f == "acquire":
            rule = "too-many-permits"
            why = f"all {most} permits were already held"
        else:
            rule = "nothing-to-release"
            why = "a release succeeded while no permit was held"
        return Result.violation(self.name, rule, key, why, (op,))


def fewest_permits(ops: list[Op]) -> int:
    """The smallest number of permits that makes the operations legal, given that some number does."""

    def suffices(count: int) -> bool:
        return first_impossible(ops, count) is None

    too_few = 0
    enough = 1
    while not suffices(enough):
        too_few = enough
        enough *= 2
    return bisect_left(range(enough), True, lo=too_few + 1, key=suffices)


def first_impossible(ops: list[Op], most: int) -> Op | None:
    """The first single-permit operation that cannot take effect by its return, given ``most`` permits; or None.

    Each operation takes effect as late as possible, which keeps the most choices open: normally at its return. An
    acquire that then finds no free permit needs a release in flight to go first, and vice versa. The two cancel out.
    Such partners differ only in their deadlines, so the one that must return first is the best to use up.
    """
    events = [(op.call, _CALL, at) for at, op in enumerate(ops)]
    events += [(op.ret, _RETURN, at) for at, op in enumerate(ops) if not op.pending]
    waiting: dict[str, list[tuple[int, int]]] = {"acquire": [], "release": []}  # heaps of (return time, index in ops)
    done = [False] * len(ops)
    held = 0

    def use_partner(f: str) -> bool:
        """Linearize the most urgent in-flight operation of function ``f``. Returns False if there is none."""
        while waiting[f]:
            _, at = heapq.heappop(waiting[f])
            if not done[at]:
                done[at] = True
                return True
        return False

    for _, event, at in sorted(events):
        op = ops[at]
        if event == _CALL:
            heapq.heappush(waiting[op.f], (op.ret, at))
            continue
        if done[at]:
            continue
        done[at] = True
        if op.f == "acquire":
            if held < most:
                held += 1
            elif not use_partner("release"):
                return op
        elif held > 0:
            held -= 1
        elif not use_partner("acquire"):
            return op
    return None
