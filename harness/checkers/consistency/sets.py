"""One grow-only set at a weak consistency level. Its contents are bit masks, with a bit for each element."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import accumulate, pairwise
from operator import or_
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN, Op, show, show_value
from harness.checkers.linearizability.models.invariant import RuleViolation
from harness.record.rows import client_name


class _Add(NamedTuple):
    op: Op
    dependencies: int
    """The elements that its session had seen or added before."""


class SetHistory:
    """``ops`` are ordered by their calls, and each session lists indexes into ``ops``. Checks raise RuleViolation."""

    def __init__(self, ops: list[Op], sessions: list[list[int]], init: frozenset[Any]) -> None:
        self.ops = ops
        self.sessions = sessions
        self._adds = [op for op in ops if op.f == "add"]
        self._elements = list(dict.fromkeys([*init, *(op.value for op in self._adds)]))
        self._number = {element: number for number, element in enumerate(self._elements)}
        self._init = (1 << len(init)) - 1
        self._read = {id(op): self._content(op) for op in ops if op.f == "read" and op.result is not UNKNOWN}
        """The ``id`` of each answered read -> the elements that it returned."""
        self._reads = [op for op in ops if id(op) in self._read]

    def _content(self, read: Op) -> int:
        """The read's result as a mask. It is built from binary digits, because setting a bit copies a whole integer."""
        digits = bytearray(b"0" * (len(self._elements) + 1))
        for element in read.result or ():
            if element not in self._number:
                raise _garbage(read, element, "although no add explains it")
            position = -1 - self._number[element]
            if digits[position] == ord("1"):
                raise _garbage(read, element, "twice")
            digits[position] = ord("1")
        content = int(digits, 2)
        lacking = self._init & ~content
        if lacking:
            raise RuleViolation("lost-write", f"{_read_name(read)} lacks the initial {self._name(lacking)}", read)
        return content

    def _bit(self, add: Op) -> int:
        return 1 << self._number[add.value]

    def _name(self, elements: int) -> str:
        """Name one of the elements: the one with the highest bit."""
        return show_value(self._elements[elements.bit_length() - 1])

    def _expect_acknowledged_adds(self, reads: list[Op], rule: str) -> None:
        done = sorted((add for add in self._adds if not add.pending), key=lambda add: add.ret)
        returns = [add.ret for add in done]
        added = [0, *accumulate(map(self._bit, done), or_)]  # added[n]: the elements of the first n adds
        for read in reads:
            required = added[bisect_left(returns, read.call)]
            lacking = required & ~self._read[id(read)]
            if lacking:
                add = next(add for add in done if self._bit(add) & lacking)
                why = f"{_read_name(read)} began after {show(add)} had ended, but lacks the element"
                raise RuleViolation(rule, why, add, read)

    def check_converged(self, final: list[Op]) -> None:
        self._expect_acknowledged_adds(final, "lost-write")

    def check_reads(self, *, fresh: bool) -> None:
        """With ``fresh``, check that a read has every element whose add had ended, and none whose add had not begun."""
        if not fresh:
            return
        self._expect_acknowledged_adds(self._reads, "stale-read")
        calls = [add.call for add in self._adds]
        begun = list(accumulate(map(self._bit, self._adds), or_, initial=self._init))
        for read in self._reads:
            allowed = begun[bisect_right(calls, read.ret)]
            early = self._read[id(read)] & ~allowed
            if early:
                add = next(add for add in self._adds if self._bit(add) & early)
                why = f"{_read_name(read)} has the element of {show(add)}, which began later"
                raise RuleViolation("future-read", why, read, add)

    def check_sessions(self) -> None:
        """Check that each read contains what its session saw or added before.

        It must also contain the causal dependencies of its elements.
        """
        adds_of_element: dict[int, list[_Add]] = {}
        newly_seen: list[tuple[Op, int]] = []
        for indexes in self.sessions:
            session = [self.ops[index] for index in indexes]
            known = self._init
            for position, op in enumerate(session):
                if op.f == "add":
                    adds_of_element.setdefault(self._number[op.value], []).append(_Add(op, known))
                    known |= self._bit(op)
                elif id(op) in self._read:
                    content = self._read[id(op)]
                    lacking = known & ~content
                    if lacking:
                        self._raise_regression(op, lacking, session[:position])
                    newly_seen.append((op, content & ~known))
                    known = content
        for read, new in newly_seen:
            for number in _bits(new):
                self._check_dependencies(read, 1 << number, adds_of_element[number])

    def _check_dependencies(self, read: Op, element: int, adds: list[_Add]) -> None:
        """Some add of the element must depend neither on the element itself, nor on any that the read lacks."""
        unseen = ~self._read[id(read)]
        if any(not add.dependencies & (element | unseen) for add in adds):
            return
        op, dependencies = adds[0]
        if dependencies & element:
            raise RuleViolation("future-read", f"{show(op)} came after its client had read the element", op, read)
        why = f"{_read_name(read)} reflects {show(op)}, but lacks {self._name(dependencies & unseen)}"
        raise RuleViolation("causality", f"{why}, which that client had added or read before", op, read)

    def _raise_regression(self, read: Op, lacking: int, earlier: list[Op]) -> None:
        name = self._name(lacking)
        named_bit = 1 << (lacking.bit_length() - 1)

        def elements_of(op: Op) -> int:
            return self._bit(op) if op.f == "add" else self._read.get(id(op), 0)

        proof = next(op for op in reversed(earlier) if elements_of(op) & named_bit)
        rule, verb = ("read-your-writes", "added") if proof.f == "add" else ("monotonic-reads", "read")
        why = f"{_read_name(read)} lacks {name}, which the same client had {verb} before"
        raise RuleViolation(rule, why, proof, read)

    def check_sequential(self) -> None:
        """Check the session guarantees, and that of any two reads one contains the other."""
        self.check_sessions()
        for small, large in pairwise(sorted(self._reads, key=lambda read: self._read[id(read)].bit_count())):
            in_small = self._read[id(small)]
            in_large = self._read[id(large)]
            if in_small & ~in_large:
                first = self._name(in_small & ~in_large)
                second = self._name(in_large & ~in_small)
                why = (
                    f"{_read_name(small)} has {first} but not {second}, "
                    f"and {_read_name(large)} has {second} but not {first}"
                )
                raise RuleViolation("no-order", why, small, large)


def _garbage(read: Op, element: Any, how: str) -> RuleViolation:
    return RuleViolation("garbage-read", f"{_read_name(read)} returned {show_value(element)} {how}", read)


def _bits(mask: int) -> Iterator[int]:
    while mask:
        number = mask.bit_length() - 1
        yield number
        mask ^= 1 << number


def _read_name(read: Op) -> str:
    """Describe a read without its result, which may be long."""
    of_key = "" if read.key is None else f" of {read.key}"
    return f"a read{of_key} by client {client_name(read.process)}"
