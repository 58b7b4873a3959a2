"""A fault of a plan, and the parameters that it can have."""

from __future__ import annotations

from typing import Literal

import msgspec

from harness.moved import keep_old_names
from nemesis.port import Parameter as Parameter

Device = Literal["process", "link", "disk", "clock", "members", "memory", "clients", "lifecycle", "simulation"]
LONGEST_NS = 10_000_000_000
"""The highest that a time among the parameters may be."""


class Fault(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One fault of a plan. Exactly one of ``at_ns`` and ``trigger`` is set."""

    kind: str
    """What happens."""
    target: str = "one"
    """To whom."""
    at_ns: int | None = None
    """When it begins, counted from the start of the load; or `trigger`."""
    trigger: str | None = None
    """Which event it begins with."""
    after_ns: int = 0
    """How long after its trigger it begins."""
    duration_ns: int = 0
    """How long it lasts. 0: undone at once, where that makes sense (a killed process restarts); -1: until all is healed."""
    params: dict[str, Parameter] = {}
    """Parameters of the kind. What is left out has its default."""
    until: str | None = None
    """An event, written like a trigger, that ends the fault early, such as `failover`. `duration_ns` is then the limit."""
    linger_ns: int = 0
    """How long it goes on after `until` has come."""
    from_ns: int | None = None
    """When its trigger starts to count, and when `@leader`, `@follower1`, … get their meaning."""
    within_ns: int = 0
    """If its trigger has not come this long after `from_ns`, the fault is left out. 0: no limit."""
    scenario: str = ""
    """The generated scenario that it belongs to. Such a fault may miss without making the run inconclusive."""
    process: str = ""
    """Hit only this one of the system's `processes` on each target. For `kill`, `pause`, `terminate` and `upgrade`."""


class ParameterSpec(msgspec.Struct, frozen=True):
    """A parameter of a kind. Its type is that of ``default`` (a whole number also counts as a float)."""

    default: Parameter
    lowest: float | None = None
    highest: float | None = None
    choices: tuple[str, ...] = ()
    """Allowed texts. Empty: any text."""
    about: str = ""


keep_old_names(__name__)
