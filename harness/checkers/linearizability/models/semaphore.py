"""A semaphore: clients acquire and release permits."""

from __future__ import annotations

import heapq
from typing import Any

from harness.checkers.linearizability.history import History, Op, by_key, show
from harness.checkers.linearizability.models.fields import field, number
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Illegal, Model


def permits(op: Op) -> int:
    """The operation's number of permits; 1 by default."""
    told = number(op.value if isinstance(op.value, (int, str)) else field(op.value, "permits", "count", "n"))
    return told if isinstance(told, int) and not isinstance(told, bool) else 1


class Semaphore(Model):
    """No more permits are held than exist, and any client may release them. Without ``--init``, their number is inferred."""

    name = "semaphore"
    about = "acquire and release (of one permit, or of a number of them); --init gives the number of permits"
    queries = frozenset()
    asks_who = False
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
        return state - count if state >= count else Illegal(f"cannot release {count}: {state} permits are held")

    def judge(self, history: History) -> Result | None:
        if any(permits(op) != 1 for op in history.ops):
            return None if self.permits is not None else self._unknown(history)
        needed = 0
        for key, ops in by_key(history.ops).items():
            most = len(ops) + 1 if self.permits is None else self.permits
            stuck = stuck_at(ops, most)
            if stuck is not None:
                return self._broken(key, stuck, most)
            if self.permits is None:
                needed = max(needed, fewest(ops))
        told = f"{needed} or more" if self.permits is None else str(self.permits)
        return Result(True, f"{len(history.ops)} operations are legal for a semaphore of {told}", self.name)

    def _unknown(self, history: History) -> Result:
        most = sum(permits(op) for op in history.ops if op.f == "acquire")
        return Result(None, f"say how many permits there are: --init 1 to {most}", self.name)

    def _broken(self, key: Any, op: Op, most: int) -> Result:
        if op.f == "acquire":
            rule, told = "too-many-permits", f"all {most} permits were already held"
        else:
            rule, told = "nothing-to-release", "a release succeeded while no permit was held"
        where = "" if key is None else f"{key}: "
        return Result(False, f"{where}{told} ({show(op)})", self.name, rule, key, (op,), (told,))


def fewest(ops: list[Op]) -> int:
    """The smallest number of permits that makes the operations legal, given that some number does."""
    low, high = 0, 1
    while stuck_at(ops, high) is not None:
        low, high = high, 2 * high
    while high - low > 1:
        middle = (low + high) // 2
        if stuck_at(ops, middle) is None:
            high = middle
        else:
            low = middle
    return high


def stuck_at(ops: list[Op], most: int) -> Op | None:
    """The first single-permit operation that cannot have taken effect by its return; None if all can.

    Operations take effect as late as possible: at their return, or when a returning one needs them, earliest deadline
    first.
    """
    events = [(op.call, 0, at) for at, op in enumerate(ops)]
    events += [(op.ret, 1, at) for at, op in enumerate(ops) if not op.pending]
    waiting: dict[str, list[tuple[int, int]]] = {"acquire": [], "release": []}
    done = [False] * len(ops)
    out = 0

    def take(f: str) -> bool:
        """Let one of the others in flight take effect."""
        while waiting[f]:
            _, at = heapq.heappop(waiting[f])
            if not done[at]:
                done[at] = True
                return True
        return False

    for _, is_return, at in sorted(events):
        op = ops[at]
        if not is_return:
            heapq.heappush(waiting[op.f], (op.ret, at))
            continue
        if done[at]:
            continue
        done[at] = True
        if op.f == "acquire":
            if out < most:
                out += 1
            elif not take("release"):
                return op
        elif out > 0:
            out -= 1
        elif not take("acquire"):
            return op
    return None
