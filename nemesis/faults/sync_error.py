"""A sync fails."""

from __future__ import annotations

from nemesis.faults.kind import Kind
from nemesis.faults.steps import OnDisk

KIND = Kind(
    "sync_error",
    "disk",
    "The next sync fails with EIO and loses what it covered. The agent stops, and restarts when the fault ends.",
    "fail the next sync of {targets}",
    steps=OnDisk(),
)
