"""The causes of outages, and the phases into which they split an outage. ``harness/checkers/outages/`` finds them."""

from collections.abc import Mapping
from typing import Literal

import msgspec

Cause = Literal[
    "no_majority", "host", "noticing", "electing", "failover", "catching_up", "slow_leader", "finding_leader", "unknown"
]
LABELS: dict[Cause, str] = {
    "no_majority": "no majority",
    "host": "the host",
    "noticing": "noticing a failure",
    "electing": "electing",
    "failover": "noticing or electing",
    "catching_up": "catching up",
    "slow_leader": "a slow leader or majority",
    "finding_leader": "clients finding the leader",
    "unknown": "unknown",
}
AVOIDABLE = tuple(cause for cause in LABELS if cause not in ("no_majority", "host"))
"""The causes that are charged to the system under test."""

HOST_STALLS = "host_stalls"
"""The kind of the note whose ``stalls`` list when the host did not run a node or the harness (``stall_detector.py``)."""
MIN_STALL_NS = 20_000_000
"""A shorter wait for the host's processor or disk is ordinary."""

_NS = {"type": "integer"}
_CAUSE = {"enum": list(LABELS)}
_PHASE = {"properties": {"cause": _CAUSE, "begin_ns": _NS, "length_ns": _NS}}
_OUTAGE = {"properties": {"no_majority_ns": _NS, "host_ns": _NS, "causes": {"type": "array", "items": _PHASE}}}
METRICS_SCHEMA = {
    "properties": {
        "outages": {"type": "array", "items": _OUTAGE},
        "host_outage_ns": _NS,
        "outage_causes_ns": {"type": "object", "propertyNames": _CAUSE, "additionalProperties": _NS},
    }
}
"""The JSON schema of the keys about causes in the ``metrics`` of results.json."""


class Phase(msgspec.Struct, frozen=True):
    """A part of an outage that has one cause. Times are in ns since the run began."""

    cause: Cause
    begin_ns: int
    length_ns: int

    @property
    def end_ns(self) -> int:
        return self.begin_ns + self.length_ns


def ranked(totals_ns: Mapping[str, int]) -> list[tuple[str, int]]:
    """The label and time of each avoidable cause that occurs in ``outage_causes_ns``, the longest first."""
    occurring = [(LABELS[cause], totals_ns[cause]) for cause in AVOIDABLE if totals_ns.get(cause)]
    return sorted(occurring, key=lambda one: one[1], reverse=True)
