"""Encodes the result of a command, within limits that do not depend on a replica's memory or stack."""

from collections.abc import Callable, Collection
from typing import Any

from paxos_impl.library.calls import RESULT_BYTES_MAX, encode
from paxos_impl.library.values import SCALARS, SortingEncoder, children, pack

DEPTH_MAX = 200
"""The encoders in ``values.py`` take up to three stack frames for each level."""
_PLAIN_DEPTH_MAX = 800
"""msgspec alone takes one."""


class _FirstReleaseEncoder(SortingEncoder):
    """Nodes of the first release agree on the order of a set of numbers, and compare it with this node's."""

    def prepare_set(self, members: Collection[Any]) -> tuple[Any, ...]:
        if has_fixed_hashes(members):
            return tuple(members)
        return super().prepare_set(members)


def has_fixed_hashes(values: Collection[Any]) -> bool:
    return all(hasattr(type(value), "__int__") or _is_fixed_compound(value) for value in values)


def _is_fixed_compound(value: Any) -> bool:
    parts = children(value)
    return bool(parts) and has_fixed_hashes(parts)


def encode_plain(result: Any, as_first_release: bool) -> bytes:
    """The result of a hand-written ``apply``."""
    if not _survey(result, _PLAIN_DEPTH_MAX):
        return encode(result)
    encoder = _FirstReleaseEncoder() if as_first_release else SortingEncoder()
    return encoder.encode(result)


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
