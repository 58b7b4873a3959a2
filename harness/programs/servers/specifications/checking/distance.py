"""Measures how far a recorded result is from the expected one. This only guides the search for a legal order."""

from collections import Counter
from itertools import pairwise
from typing import Any

from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.values import atoms

MAX_NUMERIC_DISTANCE = 10_000


def difference(expected: Any, actual: Any, *, is_ordered: bool = True) -> tuple[float, list[str | int]]:
    """How far two plain values are apart, and the strings and integers in the parts that differ."""
    if expected is ANY or expected == actual:
        return 0, []
    if type(expected) is dict and type(actual) is dict:
        size = 0.0
        found: list[str | int] = []
        for key in {**expected, **actual}:
            if key in expected and key in actual:
                part_size, part = difference(expected[key], actual[key])
            else:
                part_size, part = 1, list(atoms(expected.get(key, actual.get(key))))
            if part_size:
                size += part_size
                found += [key, *part]
        return size, found
    if type(expected) is list and type(actual) is list:
        return _list_difference(expected, actual, is_ordered)
    found = [*atoms(expected), *atoms(actual)]
    try:
        return 1 + min(abs(float(expected) - float(actual)), MAX_NUMERIC_DISTANCE), found
    except TypeError, ValueError, OverflowError:
        return 1 + len(found), found


def _list_difference(expected: list[Any], actual: list[Any], is_ordered: bool) -> tuple[float, list[str | int]]:
    """Counts the items that only one list has, and the neighbours that the other list does not have side by side."""
    items = {repr(item): item for item in (*expected, *actual)}
    one = list(map(repr, expected))
    other = list(map(repr, actual))
    unshared = (Counter(one) - Counter(other)) + (Counter(other) - Counter(one))
    differing = list(unshared)
    size = 3.0 * unshared.total()
    if is_ordered:
        one = [text for text in one if text not in unshared]
        other = [text for text in other if text not in unshared]
        misplaced = set(pairwise(["", *one])) ^ set(pairwise(["", *other]))
        differing += sorted({text for pair in misplaced for text in pair if text})
        size += len(misplaced) / 4 + sum(map(str.__ne__, one, other, strict=False)) / (len(one) + 1)
    return size, [atom for text in differing for atom in atoms(items[text])]
