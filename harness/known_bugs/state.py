"""What was measured so far, a line of JSON each: trials of rows, and the smallest plans that show them.

A line counts as long as its row is run with the same command. So a row that is changed is measured anew.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.known_bugs.rows import Row


class Trial(msgspec.Struct, frozen=True, tag="trial", omit_defaults=True):
    """One run with a plan of its own."""

    row: str
    command: str
    version: str
    seed: int
    verdict: str
    load_s: float
    """How long clients asked, faults included."""
    found_s: float | None = None
    """When a client had first seen what the row is about, since the load began; None: it was not found."""
    rule: str = ""
    sentence: str = ""


class Smallest(msgspec.Struct, frozen=True, tag="smallest", omit_defaults=True):
    """The smallest plan that still shows it."""

    row: str
    command: str
    rule: str
    sentence: str
    faults: tuple[str, ...]
    """A sentence each."""
    last_cut: bool
    """The power cut of all nodes at the end is needed."""
    shown: int
    """Of ``of`` runs of that plan."""
    of: int
    minimal: bool


class State:
    """Of the rows given, by id."""

    def __init__(self, rows: Iterable[Row], lines: Iterable[Trial | Smallest]) -> None:
        commands = {row.id: row.command for row in rows}
        self.trials: dict[str, list[Trial]] = {id_: [] for id_ in commands}
        self.smallest: dict[str, Smallest] = {}
        for line in lines:
            if commands.get(line.row) == line.command:
                self.add(line)

    def add(self, line: Trial | Smallest) -> None:
        if isinstance(line, Smallest):
            self.smallest[line.row] = line
        else:
            self.trials[line.row].append(line)


def read_lines(path: Path) -> list[Trial | Smallest]:
    """None if there is no such file. A torn last line is left out."""
    if not path.exists():
        return []
    decoder = msgspec.json.Decoder(Trial | Smallest)
    lines = path.read_bytes().split(b"\n")
    try:
        return [decoder.decode(line) for line in lines[:-1] if line]
    except msgspec.DecodeError as error:
        raise UserError(f"{path} is no record of real bugs: {error}; name another file with --state") from None
