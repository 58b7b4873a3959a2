"""Writes a list as part of a sentence."""

from collections.abc import Sequence


def joined(names: Sequence[str], last: str = "and") -> str:
    """``a``, ``a and b``, ``a, b and c``."""
    if len(names) < 2:
        return "".join(names)
    return f"{', '.join(names[:-1])} {last} {names[-1]}"


def first_few(names: Sequence[str], most: int) -> str:
    """``a, b``, or ``a, b and 3 more`` if there are more than ``most``."""
    named = ", ".join(names[:most])
    return f"{named} and {len(names) - most} more" if len(names) > most else named
