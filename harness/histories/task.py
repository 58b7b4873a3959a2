"""What a reader of a format is asked, and what it finds out on the way."""

from __future__ import annotations

from pathlib import Path

import msgspec

from harness.histories.events import Fails, FunctionNames
from harness.histories.pairing import Clock


class Task(msgspec.Struct):
    path: Path | str
    """As messages name the file."""
    notes: list[str]
    names: FunctionNames = msgspec.field(default_factory=FunctionNames)
    fields: dict[str, str] = {}
    """Role -> name of the field, as the user says (``fields.py``)."""
    key_field: str | None = None
    """The field that holds the key, as the user says."""
    fails: Fails | None = None
    clock: Clock = "place"
    """Found out: what tells when an event was."""
    in_ns: bool = True
    """Found out: whether times are nanoseconds; else numbers of an unknown unit."""

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)
