"""Compares an expected result with the plain one that was recorded.

The comparison forgives what an interface changes: tuples become lists, the keys of a dict become strings, an object
becomes a dict, and a ``Decimal`` or a time has several spellings. A set matches a list in any order.
Only an expected float has a tolerance.
"""

import json
import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from typing import Any
from uuid import UUID

import msgspec

from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.values import SEQUENCES, fields_of, plain, plain_key

_BELOW_MICROSECONDS = re.compile(r"[.,]\d{6}0*[1-9]")
"""Python's parsers drop these digits."""


def matches(expected: Any, actual: Any) -> bool:
    """Whether the recorded result ``actual`` is a spelling of ``expected``.

    Raises TypeError if ``expected`` holds an object that has no plain form.
    """
    if expected is ANY or (expected == actual) is True:
        return True
    if expected is None or type(expected) in (str, bool):
        return False
    if isinstance(expected, Enum):
        return matches(expected.value, actual)
    if isinstance(expected, int | float | Decimal | Fraction | date | time | timedelta | UUID):
        return _matches_scalar(expected, actual)
    if isinstance(expected, Mapping):
        return isinstance(actual, dict) and len(actual) == len(expected) and _matches_entries(expected, actual)
    if isinstance(expected, Set):
        return isinstance(actual, list | Set) and len(actual) == len(expected) and _matches_set(expected, list(actual))
    is_record = hasattr(expected, "_fields") and isinstance(actual, dict)
    if isinstance(expected, (*SEQUENCES, Iterator)) and not is_record:
        items = list(expected)
        return isinstance(actual, list) and len(actual) == len(items) and all(map(matches, items, actual, strict=False))
    reduced = plain(expected)
    if type(reduced) is dict or isinstance(actual, dict):
        return type(reduced) in (dict, list) and matches(fields_of(expected), actual)
    return bool(reduced == actual)


def _matches_scalar(expected: Any, actual: Any) -> bool:
    try:
        if isinstance(actual, str):
            return _matches_text(expected, actual)
        return type(actual) in (int, float) and _matches_number(expected, actual)
    except ValueError, ArithmeticError, msgspec.ValidationError:  # it spells no value of that type
        return False


def _matches_text(expected: Any, text: str) -> bool:
    usual = plain(expected)
    if text == usual:
        return True
    if isinstance(expected, UUID):
        return UUID(text) == expected
    if isinstance(expected, timedelta):
        return msgspec.convert(text, timedelta) == expected and not _BELOW_MICROSECONDS.search(text)
    if isinstance(expected, date | time):
        return expected.fromisoformat(text.upper()) == expected and not _BELOW_MICROSECONDS.search(text)
    is_recorded_as_text = type(usual) is str  # a Decimal, a Fraction, a huge integer or an infinity
    return is_recorded_as_text and bool(Decimal(text) == expected)


def _matches_number(expected: Any, number: float) -> bool:
    if isinstance(expected, float):
        are_integers = type(number) is int and expected.is_integer()
        return not are_integers and math.isclose(expected, number, rel_tol=1e-9, abs_tol=1e-12)
    if isinstance(expected, timedelta):
        return expected.total_seconds() == number
    if type(number) is int:
        return False
    if isinstance(expected, Fraction) and expected.denominator != 1:  # a third has no exact spelling
        return float(expected) == number
    return bool(Decimal(repr(number)) == expected)  # the digits that the service wrote


def _matches_entries(expected: Mapping[Any, Any], actual: dict[Any, Any]) -> bool:
    unmatched = dict(actual.items())
    respelled = []
    for key, item in expected.items():
        text = plain_key(key)
        if text in unmatched and key is not ANY:
            if not matches(item, unmatched.pop(text)):
                return False
        elif type(key) is str:
            return False
        else:
            respelled.append((key, item))
    return _can_pair(respelled, list(unmatched.items()), _matches_entry)


def _matches_entry(expected: tuple[Any, Any], actual: tuple[Any, Any]) -> bool:
    key, item = expected
    actual_key, actual_item = actual
    return matches(item, actual_item) and (matches(key, actual_key) or matches(key, _unquoted(actual_key)))


def _unquoted(key: Any) -> Any:
    """The number, boolean or None that JSON writes as this key."""
    try:
        return json.loads(key)
    except ValueError, TypeError:
        return key


def _matches_set(expected: Set[Any], actual: list[Any]) -> bool:
    if all(type(item) is str for item in expected):
        return all(isinstance(item, str) for item in actual) and set(expected) == set(actual)
    if all(type(item) is int for item in (*expected, *actual)):
        return set(expected) == set(actual)
    return _can_pair(list(expected), actual, matches)


def _can_pair(expected: Sequence[Any], actual: Sequence[Any], fits: Callable[[Any, Any], bool]) -> bool:
    """Whether each expected item can have an actual one of its own. With ``ANY``, the first fit may be the wrong one."""
    owners: dict[int, Any] = {}
    free = list(range(len(actual)))

    def place(item: Any, tried: set[int]) -> bool:
        for position in free:
            if fits(item, actual[position]):
                free.remove(position)
                owners[position] = item
                return True
        taken = [position for position in owners if position not in tried and fits(item, actual[position])]
        tried.update(taken)
        for position in taken:
            if place(owners[position], tried):
                owners[position] = item
                return True
        return False

    return all(place(item, set()) for item in expected)
