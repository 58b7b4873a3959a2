"""One pass of a reader over a file: the user's options, and what the reader finds out."""

import io
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from harness.foreign.histories.events import Fails, FormatError, FunctionNames, LiteralNames, NeedsGeneralReader
from harness.foreign.histories.pairing import Block, Clock
from harness.foreign.histories.times import to_ns


class ReadTask(msgspec.Struct):
    path: Path | str
    """The file's name in messages."""
    notes: list[str]
    names: FunctionNames = msgspec.field(default_factory=FunctionNames)
    fields: dict[str, str] = {}
    """The user's ``--fields`` option: maps a role, such as ``key``, to the name of the field that has it."""
    key_field: str | None = None
    fails: Fails | None = None
    clock: Clock = "place"
    """Set by the reader: whether events are ordered by position in the file ("place") or by timestamp ("time")."""
    in_ns: bool = True
    """Set by the reader: whether times are nanoseconds rather than an unknown unit."""
    general_reader: bool = False
    """Use the slower record-by-record reader, not the fast path for files that have one standard event per line."""
    unclear_cas: bool = False
    """Whether the reader has met an ambiguous failure.

    A compare-and-set did not succeed, and the file does not say whether it may have taken effect.
    """
    only_completions: bool = False
    """Set by the reader: the file does not say when transactions began."""
    clients_unordered: bool = False
    """Set by the reader: the lines are grouped by client.

    Line order is then ignored, even among one client's transactions.
    """
    skipped_fields: set[str] = set()
    """Set by the EDN reader: the fields of successful completions that it skips, although they may hold data."""
    unused_fields: list[str] = []
    """Set by the general reader: the fields without a role."""

    @property
    def is_literal(self) -> bool:
        return isinstance(self.names, LiteralNames)

    @property
    def given_fields(self) -> dict[str, str]:
        return self.fields | ({"key": self.key_field} if self.key_field else {})

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def error(self, line: int, what: str) -> FormatError:
        return FormatError(self.path, line, what)

    def time_ns(self, value: Any, scale: int, line: int) -> int:
        try:
            return to_ns(value, scale)
        except ValueError as error:
            raise self.error(line, str(error)) from None

    def skip_if_last_line(self, text: bytes, line: int, what: str) -> None:
        """Raise FormatError for an unreadable line, unless it is a truncated last line.

        That one is skipped with a note.
        """
        if text.endswith(b"\n"):
            raise self.error(line, what) from None
        self.notes.append(f"line {line}: the last operation is incomplete and was skipped")


def read_all(
    reader: Callable[[BinaryIO, ReadTask], Iterator[Block]], file: BinaryIO, task: ReadTask
) -> Iterator[Block]:
    """Read a file that cannot be reopened, falling back to the general reader if the fast path gives up."""
    data = file.read()
    try:
        return iter(list(reader(io.BytesIO(data), task)))
    except NeedsGeneralReader:
        return reader(io.BytesIO(data), ReadTask(task.path, task.notes, key_field=task.key_field, general_reader=True))
