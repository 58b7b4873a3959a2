"""MultiOp: several operations on several keys, executed as one command.

Rules (Paxos Made Live, section 5.6)
* A *guard* is a list of tests, each on one key.
  If all hold, the operations of the *then-list* are executed, else those of the *else-list*.
* A MultiOp is atomic: no other command runs between its guard and its list.

The tests are:

* ``is``: the key has this value; ``None`` means that it was never written.
* ``not``: the key has another value.
* ``at-least``: the key holds a number of at least this size; a key that was never written counts as 0.
* ``epoch`` (no key): the current epoch is this one. If it is not, neither list is executed (``epochs.py``).

The command has the guard as ``expected``, ``[[test, key, operand], …]``, and both lists as ``value``:
``[[[f, key, value], …], […]]``. Its result is ``[guard held, [result, …]]``. If it reads lists of more than 16 million
characters, the client gets an error instead of the result.
"""

import reprlib
from collections.abc import MutableMapping
from typing import Any

from paxos_impl.messages import Command

TESTS = ("is", "not", "at-least", "epoch")
OPERATIONS = ("read", "write", "delete", "append", "add")
MAX_PARTS = 64
"""The limit for tests and operations in one command."""
MAX_OPERAND = 1 << 31
"""The largest operand of ``add``, so that sums always fit into a snapshot."""
MAX_READ_CHARACTERS = 1 << 24
"""The most characters that one command may read from lists.

Every replica encodes each result, and 64 full lists are 4 GB.
"""
READ_TOO_MUCH = (
    f"it was executed, but its result has more than {MAX_READ_CHARACTERS:,} characters; read fewer keys at once"
)


class MultiOps:
    """The part of the store that executes MultiOps."""

    data: MutableMapping[str, Any]

    def multi(self, guard: list[Any], lists: list[Any]) -> list[Any]:
        """Execute one of the two lists. The guard is evaluated once, before anything is changed."""
        held = self.guard_holds(guard)
        then_list, else_list = lists
        return [held, self.execute_all(then_list if held else else_list)]

    def guard_holds(self, guard: list[Any]) -> bool:
        """All tests hold. An empty guard always does."""
        return all(self.test_holds(test, self.data.get(key), operand) for test, key, operand in guard)

    def test_holds(self, test: str, found: Any, operand: Any) -> bool:
        """Evaluate one test against the key's current value."""
        if test == "at-least":
            return bool(number(found) >= operand)
        if test == "epoch":
            return True  # otherwise the command was refused earlier
        if test == "is":
            return bool(found == operand)
        return bool(found != operand)

    def execute_all(self, operations: list[Any]) -> list[Any]:
        """Operations run in order, and each sees the effects of the earlier ones."""
        return [self.operate(f, key, value) for f, key, value in operations]

    def add(self, key: str, amount: int) -> int:
        """Add to a number and return the sum. Any other value counts as 0."""
        self.data[key] = number(self.data.get(key)) + amount
        return int(self.data[key])

    def operate(self, f: str, key: str, value: Any, expected: Any = None) -> Any:
        """One operation on one key."""
        raise NotImplementedError


def number(found: Any) -> int:
    return found if type(found) is int else 0


def reads_too_much(result: list[Any]) -> bool:
    _, results = result
    lists = (found for found in results if type(found) is list)
    characters = sum(len(text) for texts in lists for text in texts if text)
    return characters > MAX_READ_CHARACTERS


def problem_with_multi(command: Command) -> str | None:
    """Why the MultiOp is invalid, or None."""
    guard, lists = command.expected, command.value
    has_two_lists = _is_list(lists) and len(lists) == 2 and all(map(_is_list, lists))
    if not has_two_lists or not _is_list(guard):
        return f"a multi has a guard and two lists of operations, not {reprlib.repr([guard, lists])}"
    then_list, else_list = lists
    operations = [*then_list, *else_list]
    if len(guard) + len(operations) > MAX_PARTS:
        return f"a multi has at most {MAX_PARTS} tests and operations, not {len(guard) + len(operations)}"
    for known, parts in ((TESTS, guard), (OPERATIONS, operations)):
        for part in parts:
            is_triple = _is_list(part) and len(part) == 3
            kind, key, value = part if is_triple else ("", None, None)
            if kind not in known or type(key) is not str:
                return f"a part of a multi is [{' or '.join(known)}, key, value], not {reprlib.repr(part)}"
            if not _fits(kind, value):
                return f"the value of {kind} in a multi cannot be {reprlib.repr(value)}"
    return None


def _is_list(value: Any) -> bool:
    return isinstance(value, list | tuple)


def _fits(f: str, value: Any) -> bool:
    if f == "epoch":
        return type(value) is int and value >= 0
    if f in ("add", "at-least"):
        return type(value) is int and abs(value) <= MAX_OPERAND
    if type(value) is int:
        return f in ("is", "not")
    return value is None or type(value) is str
