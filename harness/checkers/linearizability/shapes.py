"""The types that models expect of arguments and results. A history from a file may hold anything."""

import math
from collections.abc import Callable
from typing import Any, NamedTuple


class Shape(NamedTuple):
    name: str
    """As a message says it: "a read must return a number"."""
    fits: Callable[[Any], bool]


def optional(shape: Shape) -> Shape:
    return Shape(shape.name, lambda value: value is None or shape.fits(value))


def is_number(value: Any) -> bool:
    return isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))


def is_pair(value: Any) -> bool:
    return isinstance(value, tuple) and len(value) == 2


def _is_versioned(value: Any) -> bool:
    return is_pair(value) and (value[0] is None or is_number(value[0]))


NUMBER = Shape("a number", is_number)
LENGTH = Shape("a length", lambda value: isinstance(value, int))
TEXT = Shape("a string", lambda value: isinstance(value, str) or value == ())
LIST = Shape("a list", lambda value: isinstance(value, tuple | list) or value == "")
COLLECTION = Shape("a list or a set", lambda value: isinstance(value, frozenset | set) or LIST.fits(value))
SWAP = Shape("the value [expected new]", is_pair)
SWAP_OUTCOME = Shape("[applied, value found]", is_pair)
VERSIONED = Shape("the value [version value]", _is_versioned)
VERSIONED_SWAP = Shape("the value [version [expected new]]", lambda value: _is_versioned(value) and is_pair(value[1]))
