"""Writes all of an agent's decided values, and a size-limited trace of its other events.

Rows are buffered until ``flush``.
"""

import time
from pathlib import Path
from typing import Any

from harness.record.outage_causes import MIN_STALL_NS
from harness.record.rows import DECIDED_KINDS, AgentEvent, RowWriter
from paxos_impl.messages import Ballot, Value

TRACE_ROWS_MAX = 2_000_000
DISK_NS_PER_BYTE = 20
"""A slow disk's 50 MB/s. The time that a large write needs at that rate is no stall."""


class AgentRecorder:
    """Implements ``agent_monitor.Recorder`` for one incarnation."""

    def __init__(self, directory: Path, name: str, incarnation: int, trace_rows_max: int = TRACE_ROWS_MAX) -> None:
        file = f"{name}.{incarnation}.rows"
        self._decided = RowWriter(directory / "decided" / file)
        self._traced = RowWriter(directory / "trace" / file)
        self._decided_rows: list[AgentEvent] = []
        self._traced_rows: list[AgentEvent] = []
        self._trace_rows_max = trace_rows_max
        self._rows_left = trace_rows_max

    def trace(
        self, time_ns: int, kind: str, ballot: Ballot | None, slot: int, value: Value | None, extra: Any, /
    ) -> None:
        # The protocol's commands are written as they are, because the record's Command has the same fields.
        row = AgentEvent(time_ns, kind, ballot, slot, value, extra)  # type: ignore[arg-type]
        if kind in DECIDED_KINDS:
            self._decided_rows.append(row)
        elif self._rows_left > 1:
            self._rows_left -= 1
            self._traced_rows.append(row)
        elif self._rows_left == 1:
            self._rows_left = 0
            self._traced_rows.append(AgentEvent(time_ns, "bounded", extra=self._trace_rows_max))

    def note_disk_wait(self, began_ns: int, size_bytes: int) -> None:
        """Trace a stall if the write or sync that has just ended took too long for its size."""
        now_ns = time.monotonic_ns()
        stalled_ns = now_ns - began_ns - DISK_NS_PER_BYTE * size_bytes
        if stalled_ns >= MIN_STALL_NS:
            self.trace(now_ns, "disk_stall", None, 0, None, stalled_ns)

    def flush(self) -> None:
        if not self._decided_rows and not self._traced_rows:
            return
        began_ns = time.monotonic_ns()
        if self._decided_rows:
            self._decided.write(self._decided_rows)
            self._decided_rows.clear()
        if self._traced_rows:
            self._traced.write(self._traced_rows)
            self._traced_rows.clear()
        self.note_disk_wait(began_ns, 0)
