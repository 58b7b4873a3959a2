"""The record's types, under the one module name that every revision since version 0.3 has."""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["FaultEvent", "Operation", "RecordedRun"]

if TYPE_CHECKING:
    from harness.runs.record.rows import FaultEvent, Operation, RecordedRun
else:
    _rows = import_module("harness.record.rows")
    FaultEvent = _rows.FaultEvent
    Operation = _rows.Operation
    RecordedRun = _rows.RecordedRun
