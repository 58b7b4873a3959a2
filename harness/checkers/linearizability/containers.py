"""Models of lists, sets, queues, counters and mutexes."""

import bisect
from collections import Counter as Counts
from collections.abc import Callable, Iterable, Sequence
from typing import Any, ClassVar

from harness.checkers.linearizability import queues
from harness.checkers.linearizability.counting import check_counter
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, by_key, freeze, show_value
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
            at = bisect.bisect_left(sizes, len(state))
            return (at < len(reads) and not state <= reads[at]) or (at > 0 and not reads[at - 1] <= state)

        return dead


class Counter(Model):
    """A number with signed additions and reads. ``inc`` and ``dec`` default to 1, and may return the new value."""

    name = "counter"
    about = "a number: add, inc, dec (by a number or one), inc-and-get, dec-and-get, read"
    uses_process = False
    functions = frozenset({"read", "add", "inc", "dec", "inc-and-get", "dec-and-get"})
    keyed = True
    signs: ClassVar = {"add": 1, "inc": 1, "inc-and-get": 1, "dec": -1, "dec-and-get": -1}

    def __init__(self, init: Any = 0) -> None:
        self.init = init or 0

    @classmethod
    def amount(cls, op: Op) -> Any:
        """The amount that an operation other than a read adds to the counter."""
        return cls.signs[op.f] * (1 if op.value is None else op.value)

    def check_history(self, history: History) -> Result | None:
        """Use the counting engine, which applies if only reads return values and the counter is monotonic."""
        decided = True
        for key, ops in by_key(history.ops).items():
            changes = [(op, self.amount(op)) for op in ops if op.f != "read"]
            amounts = {amount for _, amount in changes} | {0}
            if any(op.result not in (None, UNKNOWN) for op, _ in changes) or min(amounts) < 0 < max(amounts):
                decided = False
                continue
            decided = decided and len(amounts - {0}) <= 1
            reads = [op for op in ops if op.f == "read"]
            if finding := check_counter(changes, reads, self.init):
                involved = (finding.read,) if finding.other is None else (finding.read, finding.other)
                return Result.violation("counting", "wrong-count", key, finding.why, involved)
        return Result.linearizable(history, "counting") if decided else None

    def step(self, state: Any, op: Op) -> Any:
        if op.f in self.signs:
            new = state + self.amount(op)
            if op.result in (None, UNKNOWN) or op.result == new:
                return new
            return Illegal(f"cannot return {op.result!r}: it changes the counter from {state} to {new}")
        if op.f != "read":
            return Illegal(f"a counter does not support the function {op.f!r}")
        if op.result is UNKNOWN or op.result == state:
            return state
        return Illegal(f"cannot read {op.result!r} from a counter of {state}")


class _Queue(Model):
    queries = frozenset()
    uses_process = False
    functions = frozenset({"enqueue", "dequeue", "drain"})
    keyed = True


class FifoQueue(_Queue):
    """A first-in, first-out queue. A dequeue that returns None means that the queue was empty."""

    name = "fifo-queue"
    about = "a queue: enqueue, dequeue, drain (until it is empty); first in, first out"

    init: tuple[Any, ...]

    def __init__(self, init: Any = ()) -> None:
        self.init = freeze(init) if init is not None else ()

    def step(self, state: Any, op: Op) -> Any:
        if op.f == "enqueue":
            return (*state, op.value)
        if op.f == "drain":
            if (op.result or ()) == state:
                return ()
            return Illegal(f"cannot drain {show_value(op.result or ())} from a queue that holds {show_value(state)}")
        if op.f != "dequeue":
            return Illegal(f"a queue does not support the function {op.f!r}")
        if op.result is UNKNOWN:
            return state[1:]
        if not state:
            if op.result is None:
                return state
            return Illegal(f"cannot dequeue {op.result!r}: the queue is empty")
        if op.result == state[0]:
            return state[1:]
        return Illegal(f"cannot dequeue {op.result!r}: {state[0]!r} is first in the queue")

    def check_history(self, history: History) -> Result | None:
        groups = by_key(history.ops)
        if self.init:
            return None
        if all(map(queues.fifo_applies, groups.values())):
            return _check_queues(history, groups, queues.check_fifo)
        guessed = {key: queues.guess_dequeued(ops) for key, ops in groups.items()}
        if all(map(queues.fifo_applies, guessed.values())):
            result = _check_queues(history, guessed, queues.check_fifo)
            return result if result.legal else None
        return None

    def prepare(self, ops: list[Op]) -> list[Op]:
        return queues.expand_drains(ops, only_shared=True, initial_size=len(self.init))

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """A state is a dead end if a is ahead of b in the queue,
        but b's dequeue returned before a's dequeue was called."""
        enqueued = Counts(op.value for op in ops if op.f == "enqueue")
        dequeues = [op for op in ops if op.f == "dequeue" and op.result is not UNKNOWN]
        dequeue_of = {op.result: op for op in dequeues if enqueued[op.result] == 1 and op.result not in self.init}
        if len(dequeue_of) < len({id(op) for op in dequeues if op.result is not None}):
            return None  # duplicate values
        has_pending_dequeue = any(op.f == "dequeue" and op.pending for op in ops)
        call_if_never_dequeued = -NEVER if has_pending_dequeue else NEVER

        def dead(state: Any) -> bool:
            latest = -NEVER
            for value in state:
                op = dequeue_of.get(value)
                if op is not None and op.ret < latest:
                    return True
                latest = max(latest, call_if_never_dequeued if op is None else op.call)
            return False

        return dead


def _check_queues(
    history: History, groups: dict[Any, list[Op]], check: Callable[[list[Op], list[Op]], queues.QueueFinding | None]
) -> Result:
    """Check queues whose values are each enqueued once."""
    for key, ops in groups.items():
        failed = [op for op in history.failed if op.key == key]
        if finding := check(ops, failed):
            return Result.violation("values", finding.rule, key, finding.why, finding.ops)
    return Result.linearizable(history, "values")


class UnorderedQueue(_Queue):
    """A queue that delivers each value once, in any order.

    An empty dequeue proves nothing, so a pending dequeue can be ignored: no operation needs a value to be gone.
    """

    name = "unordered-queue"
    about = "a queue: enqueue, dequeue, drain (until it is empty); in any order, each value once"

    init: frozenset[tuple[Any, int]]

    def __init__(self, init: Any = ()) -> None:
        self.init = frozenset(Counts(freeze(init) if init is not None else ()).items())

    def prepare(self, ops: list[Op]) -> list[Op]:
        return queues.expand_drains(ops)

    def check_history(self, history: History) -> Result | None:
        groups = by_key(history.ops)
        if any(count > 1 for _, count in self.init) or not all(map(queues.values_are_unique, groups.values())):
            return None
        initial = frozenset(value for value, _ in self.init)
        return _check_queues(history, groups, lambda ops, failed: queues.check_unordered(ops, failed, initial))

    def is_query(self, op: Op) -> bool:
        return op.f == "dequeue" and op.result in (None, UNKNOWN)

    def step(self, state: Any, op: Op) -> Any:
        if op.f not in self.functions:
            return Illegal(f"a queue does not support the function {op.f!r}")
        if self.is_query(op):
            return state
        counts = dict(state)
        if op.f == "enqueue":
            counts[op.value] = counts.get(op.value, 0) + 1
        elif counts.get(op.result):
            counts[op.result] -= 1
        else:
            return Illegal(f"cannot dequeue {op.result!r}: the queue holds {_show_some(value for value, _ in state)}")
        return frozenset(item for item in counts.items() if item[1])


def _is_completed_read(op: Op) -> bool:
    return op.f == "read" and op.result is not UNKNOWN


def _show_some(values: Iterable[Any]) -> str:
    shown = sorted(map(repr, values))
    return (", ".join(shown[:5]) + (", …" if len(shown) > 5 else "")) or "nothing"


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
