"""Says in a clause how a long result differs from the expected one, such as "lacks 'v0041'"."""

import re
from collections import Counter
from collections.abc import Container, Sequence
from typing import Any

from harness.text.lists import joined
from harness.workloads.specified.calls import show_value
from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.values import atoms

MAX_NAMED = 3
_WORD = re.compile(r"[^\W\d]+[-_]?\d+|\w+")


def discrepancy(actual: Any, expected: Any, optional: Container[Any] = ()) -> str:
    """Both values are plain. Empty if no short clause describes the difference.

    ``optional``: the values of concurrent calls. A correct result may lack them, so they are named last.
    """
    if type(actual) is not type(expected):
        return ""
    if type(actual) is str:
        return _of_items(_WORD.findall(actual), _WORD.findall(expected), optional)
    if type(actual) is list:
        return _of_items(actual, expected, optional)
    if type(actual) is dict:
        return _of_fields(actual, expected, optional)
    return ""


def _of_fields(actual: dict[Any, Any], expected: dict[Any, Any], optional: Container[Any]) -> str:
    if missing := [{key: expected[key]} for key in expected if key not in actual]:
        return f"lacks {_named(missing)}"
    if extra := [{key: actual[key]} for key in actual if key not in expected]:
        return f"should not have {_named(extra)}"
    differing = [key for key in actual if expected[key] is not ANY and actual[key] != expected[key]]
    for key in differing:
        is_word = type(actual[key]) is str and _WORD.fullmatch(actual[key])
        if not is_word and (clause := discrepancy(actual[key], expected[key], optional)):
            return f"{clause} in {key!r}"
    if not differing:
        return ""
    key = differing[0]
    return f"has {show_value(actual[key])} instead of {show_value(expected[key])} in {key!r}"


def _of_items(actual: list[Any], expected: list[Any], optional: Container[Any]) -> str:
    if any(type(item) in (list, dict) for item in (*actual, *expected)):
        return _of_records(actual, expected, optional)
    if any(item is ANY for item in expected):
        return ""
    counts = Counter(actual)
    expected_counts = Counter(expected)
    repeated = [item for item in counts if counts[item] > 1 and expected_counts[item] <= 1]
    if repeated:
        times = counts[repeated[0]]
        alike = [item for item in repeated if counts[item] == times]
        return f"has {_named(alike)} {'twice' if times == 2 else f'{times} times'}"
    missing = [item for item in expected_counts if item not in counts]
    extra = [item for item in counts if item not in expected_counts]
    if required := [item for item in missing if item not in optional]:
        return f"lacks {_named(required)}"
    if extra:
        return f"should not have {_named(extra)}"
    if missing:
        return f"lacks {_named(missing)}"
    if counts == expected_counts and actual != expected:
        early, late = next((one, other) for one, other in zip(actual, expected, strict=True) if one != other)
        return f"has {show_value(early)} before {show_value(late)}"
    return ""


def _of_records(actual: list[Any], expected: list[Any], optional: Container[Any]) -> str:
    """Only their strings are compared, because one missing record may shift the numbers of all later ones."""
    strings = [[atom for atom in atoms(records) if type(atom) is str] for records in (actual, expected)]
    return _of_items(strings[0], strings[1], optional)


def _named(items: Sequence[Any]) -> str:
    names = [show_value(item) for item in items[:MAX_NAMED]]
    if len(items) > MAX_NAMED:
        names.append(f"{len(items) - MAX_NAMED:,} more")
    return joined(names)
