"""Decide from a fault's evidence whether it had an effect."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.faults import KINDS
from nemesis.faults.steps import Steps

NOT_LANDED = ("unsupported", "error", "nobody", "not_begun")
"""Keys in the evidence of a fault that was not injected."""
BEGUN_AGAIN = "begun_again"
"""The key, in the event after an attempt without effect, of the reason why the fault is retried."""


def took_effect(kind: str, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
    """Whether the combined evidence of a fault shows that it took effect. A stored run may have kinds that are not known
    here."""
    steps = KINDS[kind].steps if kind in KINDS else Steps()
    return not any(key in evidence for key in NOT_LANDED) and steps.took_effect(targets, evidence)
