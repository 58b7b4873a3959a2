"""Models of queues. ``sequential.Model`` describes the methods.

``check_history`` tries the fast checks of ``queues.py``, which need each value to be enqueued once. If it returns None,
the search tries ``step`` on orders of the operations. A *pending* operation got no reply, and may have taken effect.
"""

from collections import Counter as Counts
from collections.abc import Callable, Iterable, Sequence
from typing import Any, ClassVar

from harness.checkers.linearizability import queues, shapes
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, by_key, freeze, show_value
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Illegal, Model


class _Queue(Model):
    queries = frozenset()
    uses_process = False
    functions = frozenset({"enqueue", "dequeue", "drain"})
    results: ClassVar = {"drain": shapes.optional(shapes.COLLECTION)}
    initial = shapes.LIST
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
        """If every removal has a reply, the fast check is exact: it proves the history or refutes it.

        Otherwise guess what the pending dequeues took. They may have taken anything, so a legal guess proves the
        history. An illegal guess refutes nothing, because another one might work, and the search decides.
        """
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
        """Values leave in order. So if a is ahead of b, b's dequeue cannot have returned before a's was called."""
        times_enqueued = Counts(op.value for op in ops if op.f == "enqueue")
        dequeue_of: dict[Any, Op] = {}
        for op in ops:
            if op.f != "dequeue" or op.result in (None, UNKNOWN):
                continue
            if times_enqueued[op.result] != 1 or op.result in self.init or op.result in dequeue_of:
                return None  # a value in the queue does not identify its dequeue
            dequeue_of[op.result] = op
        has_pending_dequeue = any(op.f == "dequeue" and op.pending for op in ops)

        def dead(state: Any) -> bool:
            blocked_until = -NEVER  # the earliest time at which all values ahead can be gone
            for value in state:
                dequeue = dequeue_of.get(value)
                if dequeue is not None:
                    if dequeue.ret < blocked_until:
                        return True
                    blocked_until = max(blocked_until, dequeue.call)
                elif not has_pending_dequeue:
                    blocked_until = NEVER  # only a drain can take it, and that takes the values behind it too
            return False

        return dead


def _check_queues(
    history: History, groups: dict[Any, list[Op]], check: Callable[[list[Op], list[Op]], queues.QueueFinding | None]
) -> Result:
    """Apply ``check(operations, failed operations)`` to each queue."""
    for key, ops in groups.items():
        failed = [op for op in history.failed if op.key == key]
        if finding := check(ops, failed):
            return Result.violation("values", finding.rule, key, finding.why, finding.ops)
    return Result.linearizable(history, "values")


class UnorderedQueue(_Queue):
    """A queue that delivers each value once, in any order. A state is a set of (value, number of copies).

    A dequeue may return nothing although values remain. So ``step`` never needs a value to be gone, and ignores
    pending dequeues. Only the fast check finds values that a drain left behind.
    """

    name = "unordered-queue"
    about = "a queue: enqueue, dequeue, drain (until it is empty); in any order, each value once"

    init: frozenset[tuple[Any, int]]

    def __init__(self, init: Any = ()) -> None:
        self.init = frozenset(Counts(freeze(init) if init is not None else ()).items())

    def prepare(self, ops: list[Op]) -> list[Op]:
        return queues.expand_drains(ops)

    def check_history(self, history: History) -> Result | None:
        """With unique values the fast check decides, because it can match each dequeue with its one enqueue.

        Repeated values can only be counted. That may refute the history, and otherwise the search decides.
        """
        groups = by_key(history.ops)
        if any(count > 1 for _, count in self.init) or not all(map(queues.values_are_unique, groups.values())):
            initial_size = sum(count for _, count in self.init)
            counted = _check_queues(history, groups, lambda ops, _failed: queues.lost_by_count(ops, initial_size))
            return None if counted.legal else counted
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


def _show_some(values: Iterable[Any]) -> str:
    shown = sorted(map(repr, values))
    return (", ".join(shown[:5]) + (", …" if len(shown) > 5 else "")) or "nothing"
