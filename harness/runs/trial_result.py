"""What the trial of a system has found out before its first run."""

from typing import Any

import msgspec

from nemesis.plan import Plan


class Trial(msgspec.Struct, frozen=True):
    lifetime_ns: int | None = None
    """In real time: when its program has ended by itself."""
    options: dict[str, Any] = {}
    """Further options for generating its plans."""
    failed: Plan | None = None
    """A plan that has broken a rule of safety. A campaign begins with it."""
