"""Decide from a fault's evidence whether it had an effect."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.faults import KINDS
from nemesis.faults.steps import Steps

NOT_LANDED = ("unsupported", "error", "nobody", "not_begun")
"""Keys in the evidence of a fault that was not injected."""
LEADER = "leader"
"""In the evidence of a fault that is aimed by roles: the name of the node that was known to lead."""
MISSED = "missed"
"""In the evidence of a fault that was injected: why it may not have hit the nodes that the plan names."""
BEGUN_AGAIN = "begun_again"
"""The evidence key that holds the reason for retrying a fault. It appears in the note after an ineffective attempt."""


def took_effect(kind: str, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
    """Whether a fault's combined evidence shows that it took effect.

    ``kind`` may be unknown if it comes from a stored run.
    """
    steps = KINDS[kind].steps if kind in KINDS else Steps()
    return not any(key in evidence for key in NOT_LANDED) and steps.took_effect(targets, evidence)
