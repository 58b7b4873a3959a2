"""Models of lists, sets, counters and mutexes.

``step`` defines each model, and the search tries it on orders of the operations. The other methods are shortcuts
(see ``sequential.Model``): ``dead_ends`` prunes that search, and ``check_history`` replaces it unless it returns None.

Rules
* linearizability/wrong-count: each read of a counter equals the sum of the changes that can have come before it.
"""

import bisect
from collections.abc import Callable, Sequence
from typing import Any, ClassVar

from harness.checkers.linearizability import shapes
from harness.checkers.linearizability.counting import check_counter
from harness.checkers.linearizability.history import UNKNOWN, History, Op, by_key, freeze
from harness.checkers.linearizability.registers import diverge
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Illegal, Model


class AppendList(Model):
    """An append-only list per key. A read returns all of it."""

    name = "append-list"
    about = "a list: append, read (all of it)"
    keyed = True
    uses_process = False
    functions = frozenset({"read", "append"})
    results: ClassVar = {"read": shapes.optional(shapes.LIST), "append": shapes.optional(shapes.LENGTH)}
    initial = shapes.LIST

    def __init__(self, init: Any = ()) -> None:
        self.init = freeze(init) if init is not None else ()

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "append":
            items = (*state, op.value)
            if op.result in (None, UNKNOWN) or op.result == len(items):
                return items
            return Illegal(f"the append cannot return length {op.result}: the list then has {len(items)} values")
        if op.f != "read":
            return Illegal(f"a list does not support the function {op.f!r}")
        if op.result is UNKNOWN or (op.result or ()) == state:
            return state
        return Illegal(f"cannot read {op.result!r} from the list {state!r}")

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """In an append-only list, every state is a prefix or an extension of the longest read."""
        longest = max((op.result or () for op in ops if _is_completed_read(op)), key=len, default=())
        return lambda state: diverge(state, longest)


class SetModel(Model):
    """A grow-only set. A read returns each element once, in any order."""

    name = "set"
    about = "a set: add, read (all of it)"
    uses_process = False
    functions = frozenset({"read", "add"})
    results: ClassVar = {"read": shapes.optional(shapes.COLLECTION)}
    initial = shapes.COLLECTION
    keyed = True

    init: frozenset[Any]

    def __init__(self, init: Any = ()) -> None:
        self.init = frozenset(freeze(init) if init is not None else ())

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "add":
            return state | {op.value}
        if op.f != "read":
            return Illegal(f"a set does not support the function {op.f!r}")
        if op.result is UNKNOWN:
            return state
        read = op.result or ()
        if len(frozenset(read)) < len(read):
            return Illegal(f"cannot read {list(read)}: it contains a value twice")
        if frozenset(read) == state:
            return state
        return Illegal(f"cannot read {sorted(read, key=repr)} from the set {sorted(state, key=repr)}")

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """In a grow-only set, every state is a subset or a superset of each read."""
        reads = sorted({frozenset(op.result or ()) for op in ops if _is_completed_read(op)}, key=len)
        sizes = [len(read) for read in reads]

        def dead(state: Any) -> bool:
            # The reads of a legal history contain one another, so the two that are nearest in size stand for all.
            smaller_reads = bisect.bisect_left(sizes, len(state))
            if smaller_reads > 0 and not state.issuperset(reads[smaller_reads - 1]):
                return True
            return smaller_reads < len(reads) and not state.issubset(reads[smaller_reads])

        return dead


class Counter(Model):
    """A number with signed additions and reads. ``inc`` and ``dec`` default to 1, and may return the new value.

    A read of nil has found no value, which counts as 0.
    """

    name = "counter"
    about = "a number: add, inc, dec (by a number or one), inc-and-get, dec-and-get, read"
    uses_process = False
    functions = frozenset({"read", "add", "inc", "dec", "inc-and-get", "dec-and-get"})
    keyed = True
    signs: ClassVar = {"add": 1, "inc": 1, "inc-and-get": 1, "dec": -1, "dec-and-get": -1}
    arguments: ClassVar = dict.fromkeys(signs, shapes.optional(shapes.NUMBER))
    results: ClassVar = dict.fromkeys(functions, shapes.optional(shapes.NUMBER))
    initial = shapes.NUMBER

    def __init__(self, init: Any = 0) -> None:
        self.init = init or 0

    @classmethod
    def amount(cls, op: Op) -> Any:
        """The amount that an operation other than a read adds to the counter."""
        return cls.signs[op.f] * (1 if op.value is None else op.value)

    def check_history(self, history: History) -> Result | None:
        """Try ``counting.py``, which applies to a key that moves in one direction and whose changes return nothing.

        It tests bounds that every legal order obeys, so a violation is always real. Finding none is a proof only if
        all changes have one size: with adds of 2 and 3, a read of 4 is within the bounds, yet impossible.
        """
        all_keys_proved = True
        for key, ops in by_key(history.ops).items():
            changes = [(op, self.amount(op)) for op in ops if op.f != "read"]
            amounts = {amount for _, amount in changes} - {0}
            moves_both_ways = min(amounts, default=0) < 0 < max(amounts, default=0)
            changes_return_values = any(op.result not in (None, UNKNOWN) for op, _ in changes)
            if moves_both_ways or changes_return_values:
                all_keys_proved = False
                continue
            reads = [op for op in ops if op.f == "read"]
            if finding := check_counter(changes, reads, self.init):
                involved = (finding.read,) if finding.other is None else (finding.read, finding.other)
                return Result.violation("counting", "wrong-count", key, finding.why, involved)
            if len(amounts) > 1:
                all_keys_proved = False
        return Result.linearizable(history, "counting") if all_keys_proved else None

    def step(self, state: Any, op: Op) -> Any:
        if op.f in self.signs:
            new = state + self.amount(op)
            if op.result in (None, UNKNOWN) or op.result == new:
                return new
            return Illegal(f"cannot return {op.result!r}: it changes the counter from {state} to {new}")
        if op.f != "read":
            return Illegal(f"a counter does not support the function {op.f!r}")
        if op.result is UNKNOWN or (op.result or 0) == state:
            return state
        return Illegal(f"cannot read {op.result!r} from a counter of {state}")


def _is_completed_read(op: Op) -> bool:
    return op.f == "read" and op.result is not UNKNOWN


class Mutex(Model):
    """A lock that can be acquired only while free and released only while held, by any client."""

    name = "mutex"
    about = "a lock: acquire, release"
    queries = frozenset()
    uses_process = False
    functions = frozenset({"acquire", "release"})
    keyed = True
    allows_unknown_init = True

    def __init__(self, init: Any = False) -> None:
        self.init = UNKNOWN if init is UNKNOWN else bool(init)

    def describe(self, state: Any) -> str:
        return {True: "held", False: "free"}.get(state, "held or free")

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "acquire":
            return Illegal("cannot acquire a lock that is held") if state is True else True
        if op.f == "release":
            return Illegal("cannot release a lock that is free") if state is False else False
        return Illegal(f"a lock does not support the function {op.f!r}")
