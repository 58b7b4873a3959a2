"""Planted bugs of multi-key commands, which test a guard and then run a then-list or an else-list of operations."""

from functools import partial
from typing import Any

from paxos_impl.extensions.multi_op import number
from paxos_impl.mutants.registry import mutant
from paxos_impl.state.kv import KeyValueStore

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 5.6", oracle="witness, linearizability", breaks="L")


@bug("G01", rule="the then-list runs only if all tests hold")
class GuardAlwaysHolds(KeyValueStore):
    """The guard is ignored."""

    def guard_holds(self, guard: list[Any]) -> bool:
        return True


@bug("G02", rule="the then-list runs only if all tests hold")
class OneTestIsEnough(KeyValueStore):
    """One passing test is enough, so an empty guard never holds."""

    def guard_holds(self, guard: list[Any]) -> bool:
        return any(self.test_holds(test, self.data.get(key), operand) for test, key, operand in guard)


@bug("G03", rule="the guard is evaluated once, before all operations")
class GuardIsReevaluated(KeyValueStore):
    """The guard is evaluated again before each operation, after earlier ones have changed what it tests."""

    def multi(self, guard: list[Any], lists: list[Any]) -> list[Any]:
        held = self.guard_holds(guard)
        answers = []
        for operation in lists[0] if held else lists[1]:
            if self.guard_holds(guard) == held:
                answers += self.execute_all([operation])
        return [held, answers]


@bug("G04", rule="one of the two lists is executed")
class BothListsAreExecuted(KeyValueStore):
    """If the guard fails, both lists are executed."""

    def multi(self, guard: list[Any], lists: list[Any]) -> list[Any]:
        held = self.guard_holds(guard)
        answers = self.execute_all(lists[0])
        return [held, answers if held else self.execute_all(lists[1])]


@bug("G05", rule="a test compares the entry with the given value", oracle="witness")
class AtLeastIsStrict(KeyValueStore):
    """An at-least test fails for a number that equals the bound."""

    def test_holds(self, test: str, found: Any, operand: Any) -> bool:
        return number(found) > operand if test == "at-least" else super().test_holds(test, found, operand)


@bug("G06", rule="operations are executed in their order")
class ReadsComeFirst(KeyValueStore):
    """Reads see the state before the command, not the command's own appends."""

    def execute_all(self, operations: list[Any]) -> list[Any]:
        before = [self.read(key) for _, key, _ in operations]
        answers = super().execute_all(operations)
        return [old if f == "read" else new for (f, _, _), old, new in zip(operations, before, answers, strict=True)]


@bug("G07", rule="operations are executed in their order", breaks="LD")
class LastOnAKeyWins(KeyValueStore):
    """Only the last of two operations on one key is executed."""

    def execute_all(self, operations: list[Any]) -> list[Any]:
        last = {key: at for at, (f, key, _) in enumerate(operations) if f != "read"}
        return [
            self.operate(f, key, value) if f == "read" or last[key] == at else None
            for at, (f, key, value) in enumerate(operations)
        ]


@bug("G08", rule="add stores the exact sum", paper="the specification of the store")
class ClampsSumAtZero(KeyValueStore):
    """A negative sum is clamped to zero, so money appears from nowhere."""

    def add(self, key: str, amount: int) -> int:
        self.data[key] = max(0, number(self.data.get(key)) + amount)
        return int(self.data[key])
