"""Encodes the result of a command, within limits that do not depend on a replica's memory or stack."""

from collections.abc import Callable
from typing import Any

from paxos_impl.library.calls import RESULT_BYTES_MAX, encode
from paxos_impl.library.values import SCALARS, SortingEncoder, children, pack

DEPTH_MAX = 200
"""The encoders in ``values.py`` take up to three stack frames for each level."""
_PLAIN_DEPTH_MAX = 800
"""msgspec alone takes one."""


def encode_plain(result: Any, encoder: type[SortingEncoder]) -> bytes:
    """The result of a hand-written ``apply``."""
    has_set = _survey(result, _PLAIN_DEPTH_MAX)
    return encoder().encode(result) if has_set else encode(result)


def encode_typed(result: Any, pack: Callable[[Any], bytes] = pack) -> bytes:
    """The result of an annotated method."""
    if type(result) not in SCALARS:
        _survey(result, DEPTH_MAX)
    return pack(result)


def _survey(result: Any, depth_max: int) -> bool:
    """Whether the result contains a set. Raises ValueError if it is too deep or too large, as a cycle is."""
    has_set = False
    count = depth = 0
    level = [result]
    while level:
        below = []
        for value in level:
            if isinstance(value, (set, frozenset)):
                has_set, depth_max = True, DEPTH_MAX
            inside = children(value)
            count += len(inside)
            if count > RESULT_BYTES_MAX:
                raise ValueError(f"it has more than {RESULT_BYTES_MAX:,} items")
            if not SCALARS.issuperset(map(type, inside)):
                below += [item for item in inside if type(item) not in SCALARS]
        level = below
        depth += 1
        if depth > depth_max:
            raise ValueError(f"it is nested more than {depth_max} levels deep")
    return has_set
