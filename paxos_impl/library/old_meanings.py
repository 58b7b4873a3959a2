"""What a command means if an earlier release has logged it. No other module knows the differences.

The log says so by its *level*, which a decree raises (``versions.py``). This release logs no call at an old level.
"""

from collections.abc import Collection
from typing import Any, NamedTuple

from paxos_impl.library.values import SortingEncoder, children

LEVEL = 2
"""Today's level. The built-in store is the same at level 1, and stays there."""


class Meaning(NamedTuple):
    hides_tombstones: bool = True
    """See ``key_value.py``."""
    encoder: type[SortingEncoder] = SortingEncoder
    """It encodes the results of a hand-written ``apply``."""
    sorts_results: bool = True
    """Results that differ only in the order of a dictionary have the same checksum."""
    keeps_objects: bool = True
    """No ``__post_init__`` changes the fields of an argument or of the restored state."""


def meaning_of(level: int, schema: str) -> Meaning:
    return Meaning(
        hides_tombstones=level > 0,
        encoder=SortingEncoder if level > 0 else _FirstReleaseEncoder,
        sorts_results=level >= LEVEL,
        keeps_objects=bool(schema),
    )


class _FirstReleaseEncoder(SortingEncoder):
    """A set of numbers stays in the order of its hashes."""

    def prepare_set(self, members: Collection[Any]) -> tuple[Any, ...]:
        return tuple(members) if _have_fixed_hashes(members) else super().prepare_set(members)


def _have_fixed_hashes(values: Collection[Any]) -> bool:
    compounds = [children(value) for value in values if not hasattr(type(value), "__int__")]
    return all(parts and _have_fixed_hashes(parts) for parts in compounds)
