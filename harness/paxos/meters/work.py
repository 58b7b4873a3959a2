"""The counters that ``harness.regression.work_counters`` compiles into ``paxos_impl``."""

from array import array
from collections import Counter, deque
from collections.abc import Callable, MutableSequence
from typing import Any

ELEMENTS_PER_UNIT = 4
_SEARCHED_IN_TURN = frozenset({list, tuple, deque, type({}.values())})

Charge = Callable[[int, Any], Any]
"""Charges a function for going through a collection, and returns the collection."""

_modules: list[tuple[list[str], MutableSequence[int]]] = []


def counters_for(functions: list[str]) -> tuple[MutableSequence[int], Charge, Charge]:
    """Returns a module's counters, and how to charge for a built-in function and for the operator ``in``."""
    counters = array("q", [0] * len(functions))  # unlike a list, it keeps no integers that would count as allocations
    _modules.append((functions, counters))

    def scan(function: int, collection: Any) -> Any:
        if hasattr(collection, "__len__"):
            counters[function] += len(collection) // ELEMENTS_PER_UNIT
        return collection

    def search(function: int, collection: Any) -> Any:
        if type(collection) in _SEARCHED_IN_TURN:
            counters[function] += len(collection) // ELEMENTS_PER_UNIT
        return collection

    return counters, scan, search


def work_done() -> Counter[str]:
    """By function, since the process began."""
    done: Counter[str] = Counter()
    for functions, counters in _modules:
        for function, units in zip(functions, counters, strict=True):
            done[function] += units
    return +done
