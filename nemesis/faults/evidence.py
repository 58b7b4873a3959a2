"""Decide from a fault's evidence whether it had an effect."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.faults import KINDS
from nemesis.faults.steps import Steps

CONTRADICTED = "contradicted"
"""What an observer saw instead of the fault's effect. The injection is broken, so nothing excuses this."""
NOT_OBSERVED = "not_observed"
"""Why an observer had no chance to see the fault's effect."""
OVERSHADOWED_BY = "overshadowed_by"
"""The other faults that left this one nothing to affect."""
NOT_LANDED = ("unsupported", "error", "nobody", "not_begun", CONTRADICTED)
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
    if NOT_OBSERVED in evidence or any(key in evidence for key in NOT_LANDED):
        return False
    return steps.took_effect(targets, evidence)
