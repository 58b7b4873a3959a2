"""Types by which JSON is read at once as frozen values: whole numbers, texts, nothing, and lists of these.

What is of none of them (a fraction, ``true``, a map) is refused, and then read in the slower way that knows everything.
"""

from __future__ import annotations

Atom = int | str | None
Flat = tuple[Atom, ...]
Nested = tuple[int | str | Flat | None, ...]
Steps = tuple[int | str | Nested | None, ...]
Deep = tuple[int | str | Steps | None, ...]
Frozen = int | str | Deep | None
