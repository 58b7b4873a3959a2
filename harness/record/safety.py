"""Tells violations of safety from crashes and stalls. They come first in every list, and no limit on a list drops one."""

from collections.abc import Iterable
from typing import Protocol

ENDLESS_LOOP = "crash/endless-loop"
_CRASHES = ("crash/", "protocol/node-ended")
_STALLS = (
    "catch-up/",
    "checksum/overdue",
    "election/",
    "eventually/",
    "leader/deaf",
    "linearizability/watcher-behind",
    "liveness/",
    "members/not-filled",
    "progress/",
    "proposal/not-repeated",
    "protocol/never-succeeded",
    "recovery/",
    "stable/held-up",
)
_BROKEN_STEPS = ("election/no-pre-vote",)
"""These are in a family of stalls, but a node has broken a rule of the protocol, and nothing has stalled."""
_UNFINISHED_RUNS = ("harness/", "record/")


class HasRule(Protocol):
    @property
    def rule(self) -> str: ...


def is_safety_rule(rule: str) -> bool:
    """Every rule is one unless it is listed above, and so are those of a user's own checker."""
    if rule in _BROKEN_STEPS:
        return True
    return bool(rule) and not rule.startswith(_CRASHES + _STALLS + _UNFINISHED_RUNS)


def is_stall_rule(rule: str) -> bool:
    return rule.startswith(_STALLS) and rule not in _BROKEN_STEPS


def safety_first[Found: HasRule](found: Iterable[Found]) -> list[Found]:
    """Otherwise the order stays as it is."""
    return sorted(found, key=lambda one: not is_safety_rule(one.rule))
