"""Compares the result that a specification returns with the plain one that was recorded.

The comparison forgives what an interface loses: tuples become lists, the keys of a dict become strings, a ``Decimal``
becomes a string or a float, and an object becomes a dict. A set matches a list in any order.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Set
from decimal import Decimal
from fractions import Fraction
from itertools import pairwise
from typing import Any

from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.values import SEQUENCES, atoms, fields_of, plain, plain_key

MAX_NUMERIC_DISTANCE = 10_000


def matches(expected: Any, actual: Any) -> bool:
    """Raises TypeError if ``expected`` holds an object that has no plain form."""
    if expected is ANY or (expected == actual) is True:
        return True
    if expected is None or type(expected) in (str, bool):
        return False
    if type(expected) in (int, float, Decimal, Fraction):
        return _is_same_number(expected, actual)
    if isinstance(expected, Mapping):
        if type(actual) is not dict or len(actual) != len(expected):
            return False
        return all(plain_key(key) in actual and matches(item, actual[plain_key(key)]) for key, item in expected.items())
    if isinstance(expected, Set):
        return type(actual) is list and len(actual) == len(expected) and _matches_in_any_order(expected, actual)
    if isinstance(expected, (*SEQUENCES, Iterator)) and not (hasattr(expected, "_fields") and type(actual) is dict):
        items = list(expected)
        return type(actual) is list and len(actual) == len(items) and all(map(matches, items, actual))
    reduced = plain(expected)
    if type(reduced) is dict or type(actual) is dict:
        return type(reduced) in (dict, list) and matches(fields_of(expected), actual)
    return bool(reduced == actual)


def _is_same_number(expected: Any, actual: Any) -> bool:
    if type(actual) is str and type(plain(expected)) is str:  # a Decimal, a huge integer or an infinity
        try:
            return bool(actual == plain(expected) or Decimal(actual) == expected)
        except ArithmeticError:
            return False
    is_inexact = float in (type(expected), type(actual))
    return is_inexact and type(actual) in (int, float) and math.isclose(expected, actual, rel_tol=1e-9, abs_tol=1e-12)


def _matches_in_any_order(expected: Set[Any], actual: list[Any]) -> bool:
    if all(type(item) in (str, int) for item in expected):
        return all(type(item) in (str, int, float) for item in actual) and set(expected) == set(actual)
    left = list(actual)
    for item in sorted(expected, key=lambda one: repr(one).count("ANY")):  # the most specific ones choose first
        position = next((at for at, candidate in enumerate(left) if matches(item, candidate)), None)
        if position is None:
            return False
        del left[position]
    return True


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
    except (TypeError, ValueError, OverflowError):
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
        size += len(misplaced) / 4 + sum(map(str.__ne__, one, other)) / (len(one) + 1)
    return size, [atom for text in differing for atom in atoms(items[text])]
