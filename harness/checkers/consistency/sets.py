"""One grow-only set at a weak consistency level. Its contents are bit masks, with a bit for each element."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import accumulate, pairwise
from operator import or_
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op, show, show_value
from harness.checkers.linearizability.models.invariant import RuleViolation
from harness.record.rows import client_name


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
        self._reads = [op for op in ops if id(op) in self._read]

    def _content(self, read: Op) -> int:
        digits = bytearray(b"0" * (len(self._elements) + 1))
        for element in read.result or ():
            if element not in self._number or digits[~self._number[element]] != ord("0"):
                how = "twice" if element in self._number else "although no add explains it"
                raise RuleViolation("garbage-read", f"{_read_name(read)} returned {show_value(element)} {how}", read)
            digits[~self._number[element]] = ord("1")
        content = int(digits, 2)
        if lacking := self._init & ~content:
            raise RuleViolation("lost-write", f"{_read_name(read)} lacks the initial {self._name(lacking)}", read)
        return content

    def _bit(self, add: Op) -> int:
        return 1 << self._number[add.value]

    def _name(self, elements: int) -> str:
        return show_value(self._elements[elements.bit_length() - 1])

    def _expect_acknowledged_adds(self, reads: list[Op], rule: str) -> None:
        done = sorted((add for add in self._adds if not add.pending), key=lambda add: add.ret)
        returns = [add.ret for add in done]
        added = [0, *accumulate(map(self._bit, done), or_)]
        for read in reads:
            if lacking := added[bisect_left(returns, read.call)] & ~self._read[id(read)]:
                add = next(add for add in done if self._bit(add) & lacking)
                why = f"{_read_name(read)} began after {show(add)} had ended, but lacks the element"
                raise RuleViolation(rule, why, add, read)

    def check_converged(self, final: list[Op]) -> None:
        self._expect_acknowledged_adds(final, "lost-write")

    def check_reads(self, *, fresh: bool) -> None:
        """With ``fresh``, check that a read has every element whose add had ended, and none whose add had not begun."""
        self._expect_acknowledged_adds(self._reads if fresh else [], "stale-read")
        calls = [add.call for add in self._adds]
        begun = list(accumulate(map(self._bit, self._adds), or_, initial=self._init))
        if fresh:
            for read in self._reads:
                if early := self._read[id(read)] & ~begun[bisect_right(calls, read.ret)]:
                    add = next(add for add in self._adds if self._bit(add) & early)
                    why = f"{_read_name(read)} has the element of {show(add)}, which began later"
                    raise RuleViolation("future-read", why, read, add)

    def check_sessions(self) -> None:
        """Check that each read contains what its session saw or added before,
        and the causal dependencies of its elements."""
        causes: dict[int, list[tuple[int, Op]]] = {}
        """Element -> each of its adds, with what that add's session had seen or added before."""
        newly_seen: list[tuple[Op, int]] = []
        for session in ([self.ops[position] for position in session] for session in self.sessions):
            known = self._init
            for position, op in enumerate(session):
                if op.f == "add":
                    causes.setdefault(self._number[op.value], []).append((known, op))
                    known |= self._bit(op)
                elif (content := self._read.get(id(op))) is not None:
                    if lacking := known & ~content:
                        self._raise_regression(op, lacking, session[:position])
                    newly_seen.append((op, content & ~known))
                    known = content
        for read, new in newly_seen:
            content = self._read[id(read)]
            for number in _bits(new):
                if all(known & ~content or known >> number & 1 for known, _ in causes[number]):
                    known, add = causes[number][0]
                    if known >> number & 1:
                        why = f"{show(add)} came after its client had read the element"
                        raise RuleViolation("future-read", why, add, read)
                    why = f"{_read_name(read)} reflects {show(add)}, but lacks {self._name(known & ~content)}"
                    raise RuleViolation("causality", f"{why}, which that client had added or read before", add, read)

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
            one, two = self._read[id(small)], self._read[id(large)]
            if one & ~two:
                first = self._name(one & ~two)
                second = self._name(two & ~one)
                why = f"{_read_name(small)} has {first} but not {second}, and {_read_name(large)} has {second} but not {first}"
                raise RuleViolation("no-order", why, small, large)


def _bits(mask: int) -> Iterator[int]:
    while mask:
        yield (number := mask.bit_length() - 1)
        mask ^= 1 << number


def _read_name(read: Op) -> str:
    """Describe a read without its result, which may be long."""
    return f"a read{'' if read.key is None else f' of {read.key}'} by client {client_name(read.process)}"
