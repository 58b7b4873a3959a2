"""The options that a format's reader gets, and what it finds out while reading."""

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
    careful: bool = False
    """Read record by record, without the fast path for regular events."""
    unclear_cas: bool = False
    """Found out: a compare-and-set did not succeed, and the file does not say whether it may have taken effect."""
    only_completions: bool = False
    """Found out: the file does not say when transactions began."""
    clients_unordered: bool = False
    """Found out: nor in which order the transactions of different clients ended, so each client's order was not used."""

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)
