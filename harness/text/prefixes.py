"""How two texts begin alike."""

from collections.abc import Sequence
from itertools import compress, count
from operator import ne


def shared_length(one: Sequence[object], other: Sequence[object]) -> int:
    """The position of their first difference, or else the length of the shorter one."""
    return next(compress(count(), map(ne, one, other, strict=False)), min(len(one), len(other)))


def common_prefix(*texts: str) -> str:
    first = min(texts)
    return first[: shared_length(first, max(texts))]
