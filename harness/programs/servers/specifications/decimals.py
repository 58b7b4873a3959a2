"""A database driver returns a ``Decimal`` for a NUMERIC column, where the specification may have a plain number.

A record holds a ``Decimal`` as text, and text never matches a plain number. So the client's ``Decimal`` is recorded as
the kind of number that the same operation of the specification returns, if that keeps its value.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

from harness.programs.servers.specifications.description import Description
from harness.programs.servers.specifications.dry_run import CALLS_PER_ROUND, ROUNDS, dry_run
from harness.programs.servers.specifications.examples import Examples
from harness.workloads.specified.values import INTEGERS, plain

_NUMBER = re.compile(r"-?\d+(\.\d+)?")


def number_types(description: Description, examples: Examples) -> dict[str, set[type]]:
    """Operation -> the types in which its results hold numbers."""
    types: dict[str, set[type]] = defaultdict(set)
    for seed in range(ROUNDS):
        for call in dry_run(description, examples, seed, CALLS_PER_ROUND):
            if call.result is not None:
                types[call.request.f].update(_number_types_in(plain(call.returned, Decimal)))
    return types


def _number_types_in(value: Any) -> Iterator[type]:
    if isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _number_types_in(item)
    elif type(value) in (int, float, Decimal) or (type(value) is str and _NUMBER.fullmatch(value)):
        yield type(value)


def recorded_decimal(value: Decimal, types: set[type]) -> int | float | str:
    if str in types or types.isdisjoint((int, float)) or not value.is_finite():
        return str(value)
    if value == value.to_integral_value() and INTEGERS.start <= value < INTEGERS.stop:
        return int(value)
    keeps_digits = Decimal(repr(float(value))) == value
    if float in types and (keeps_digits or Decimal not in types):  # an expected float has a tolerance
        return float(value)
    return str(value)
