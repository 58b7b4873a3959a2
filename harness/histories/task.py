"""The options that a format's reader gets, and what it finds out while reading."""

from __future__ import annotations

from pathlib import Path

import msgspec

from harness.histories.events import Fails, FunctionNames
from harness.histories.pairing import Clock


class Task(msgspec.Struct):
    path: Path | str
    """The file's name in messages."""
    notes: list[str]
    names: FunctionNames = msgspec.field(default_factory=FunctionNames)
    fields: dict[str, str] = {}
    """Role -> field, from ``--fields``."""
    key_field: str | None = None
    fails: Fails | None = None
    clock: Clock = "place"
    """Set by the reader: what orders the events."""
    in_ns: bool = True
    """Set by the reader: whether times are nanoseconds rather than an unknown unit."""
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
