"""ReadGuard: keeps a read-only method from changing the state of the leader alone.

Comparing the state before and after a read takes time in proportion to its size, so the method's code is consulted too:

================================  ================================  ====================
the method, or what it calls      small state                       large state
================================  ================================  ====================
may change some object            every call is compared            goes through the log
does not                          calls 1, 2, 4, ... are compared   is trusted
================================  ================================  ====================
"""

import dis
import inspect
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import CodeType
from typing import Any

from paxos_impl.library.methods import Method

SMALL_STATE_BYTES = 16_384
_WRITING_INSTRUCTIONS = {"STORE_ATTR", "DELETE_ATTR", "STORE_SUBSCR", "DELETE_SUBSCR", "STORE_SLICE"}
_WRITING_NAMES = {
    "add", "append", "appendleft", "clear", "delattr", "delitem", "difference_update", "discard", "extend", "getattr",
    "heapify", "heappop", "heappush", "heappushpop", "heapreplace", "insert", "insort", "insort_left", "insort_right",
    "intersection_update", "move_to_end", "pop", "popitem", "popleft", "remove", "reverse", "rotate", "setattr",
    "setdefault", "setitem", "shuffle", "sort", "symmetric_difference_update", "update",
    "__delitem__", "__setattr__", "__setitem__",
}  # fmt: skip


class ReadGuard:
    def __init__(self, commands: Mapping[str, Method], classes: Sequence[type] | None) -> None:
        """``classes`` are those of the machine and its records, or None if the state may hold anything.

        In a defaultdict, for example, even a lookup is a change.
        """
        self._may_write = {
            name: classes is None or may_write(method.function, classes)
            for name, method in commands.items()
            if method.is_read_only
        }
        self._calls: Counter[str] = Counter()
        self.can_compare = True
        """False once the state has been found too large, or could not be saved."""

    def index_reads(self) -> frozenset[str]:
        return frozenset(name for name, writes in self._may_write.items() if self.can_compare or not writes)

    def is_comparison_due(self, operation: str) -> bool:
        self._calls[operation] += 1
        return self.can_compare and (self._may_write[operation] or self._calls[operation].bit_count() == 1)

    def distrust(self, operation: str) -> None:
        self._may_write[operation] = True


def may_write(function: Callable[..., Any], classes: Sequence[type]) -> bool:
    """Whether the function may change any object, itself or through a function or method that it names."""
    methods = [vars(base) for kind in classes for base in kind.__mro__]
    reached = list(_functions_in(function))
    for caller in reached:
        for code in _with_nested(caller.__code__):
            if _WRITING_NAMES.intersection(code.co_names) or any(map(_is_write, dis.get_instructions(code))):
                return True
            for value in _named_by(caller, code.co_names, methods):
                reached += [callee for callee in _functions_in(value) if callee not in reached]
    return False


def _is_write(instruction: dis.Instruction) -> bool:
    is_in_place = instruction.opname == "BINARY_OP" and instruction.argrepr.endswith("=")
    return is_in_place or instruction.opname in _WRITING_INSTRUCTIONS


def _with_nested(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _with_nested(constant)


def _named_by(function: Any, names: Sequence[str], methods: Sequence[Mapping[str, Any]]) -> list[Any]:
    """What these names may mean in the function, and the variables of its closure."""
    values = [function.__globals__.get(name) for name in names]
    for cell in function.__closure__ or ():
        try:
            values.append(cell.cell_contents)
        except ValueError:
            continue  # not assigned yet
    owners = [vars(value) for value in values if inspect.ismodule(value) or inspect.isclass(value)]
    return values + [scope.get(name) for scope in (*methods, *owners) for name in names]


def _functions_in(value: Any) -> Iterator[Any]:
    """The function itself, or that behind a property or a decorator."""
    if inspect.isfunction(value):
        yield value
    for name in ("fget", "func", "__func__", "__wrapped__"):
        try:
            inner = getattr(value, name, None)
        except Exception:
            return  # a proxy that is not ready
        if inspect.isfunction(inner):
            yield inner
