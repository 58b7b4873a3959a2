"""Types that let msgspec decode JSON straight into hashable values: integers, strings, null, and lists of these.

Anything else (a float, a boolean, a map) fails to decode, and the slower general path reads it.
"""

Atom = int | str | None
Flat = tuple[Atom, ...]
Nested = tuple[int | str | Flat | None, ...]
Steps = tuple[int | str | Nested | None, ...]
Deep = tuple[int | str | Steps | None, ...]
Frozen = int | str | Deep | None
