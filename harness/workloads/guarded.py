"""Generate arbitrary MultiOps (etcd-style transactions: a guard, a then-list and an else-list) for the built-in Paxos.

The transfer and transaction workloads use only a few command shapes. This one uses so few keys and values that a
guard's tests pass about half the time, and the parts of one command often share a key. Each group of keys is used by
only a few commands, so its history is quick to check.
"""

from typing import Any

from nemesis.draws import Draw, between, choice

GUARDED = "guarded"
"""The workload's name in a mix, and the prefix of its keys."""
COMMANDS_PER_GROUP = 12
_TEXTS = ("a", "b", "")
_NUMBERS = (-1, 0, 1, 2)
_ARGUMENTS: dict[str, tuple[Any, ...]] = {"read": (None,), "add": _NUMBERS}


class GuardedCommands:
    def __init__(self, draw: Draw) -> None:
        self._draw = draw
        self._count = 0

    def next(self) -> tuple[list[Any], list[Any]]:
        """The next command's guard and its two lists of operations. At least one of the three is not empty."""
        self._count += 1
        tests, then, otherwise = (between(self._draw, 0, 3) for _ in range(3))
        if not tests:
            then += 1
        then_list = [self._operation() for _ in range(then)]
        else_list = [self._operation() for _ in range(otherwise)]
        guard = [self._test() for _ in range(tests)]
        return guard, [then_list, else_list]

    def _key(self) -> str:
        return f"{GUARDED}{self._count // COMMANDS_PER_GROUP}.{between(self._draw, 0, 1)}"

    def _test(self) -> list[Any]:
        test = choice(self._draw, ("is", "not", "not", "at-least"))
        operands: tuple[Any, ...] = _NUMBERS if test == "at-least" else (None, *_TEXTS, *_NUMBERS)
        return [test, self._key(), choice(self._draw, operands)]

    def _operation(self) -> list[Any]:
        f = choice(self._draw, ("read", "read", "write", "add", "add", "append", "delete"))
        values = _ARGUMENTS.get(f, _TEXTS)
        return [f, self._key(), choice(self._draw, values)]


def group_of(asked: Any) -> str | None:
    """The key group of a MultiOp ``[guard, [then, else]]``; None if it belongs to another workload."""
    guard, (then, _) = asked
    return next((key.partition(".")[0] for _, key, _ in (*guard, *then) if key.startswith(GUARDED)), None)
