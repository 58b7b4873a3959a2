"""The results measured so far, one JSON line each: trials of rows, and the smallest plans that reproduce them.

A line is valid while its row has the same command, so a changed row is measured again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.devtools.known_bugs.rows import Row
from harness.errors import UserError
from harness.runs.system_plan import DEFAULT_STRATEGY


class Trial(msgspec.Struct, frozen=True, tag="trial", omit_defaults=True):
    row: str
    command: str
    version: str
    seed: int
    verdict: str
    load_s: float
    """The duration of the load, including faults."""
    found_s: float | None = None
    """Seconds from the start of the load until a client first saw the failure; None if it was not found."""
    rule: str = ""
    sentence: str = ""
    strategy: str = "outside"
    """The default strategy at the time of the trial."""
    runs: int = 1
    cpu_s: float | None = None
    """For a search in virtual time: the processor time of all its runs, including checks."""


class Smallest(msgspec.Struct, frozen=True, tag="smallest", omit_defaults=True):
    row: str
    command: str
    rule: str
    sentence: str
    faults: tuple[str, ...]
    """A sentence each."""
    last_cut: bool
    """The power cut of all nodes at the end is needed."""
    shown: int
    """How many of ``of`` runs of that plan reproduced it."""
    of: int
    minimal: bool

    @property
    def needs(self) -> str:
        """no fault, one fault or a schedule. A single fault that must hit a particular moment is a schedule too."""
        count = len(self.faults) + self.last_cut
        timed = any(re.match(r"(#\d+ )?(when |.{1,12} after )", fault) for fault in self.faults)
        return "a schedule" if count > 1 or timed else "one fault" if count else "no fault"


class State:
    """The valid results of the given rows, by id."""

    def __init__(self, rows: Iterable[Row], lines: Iterable[Trial | Smallest]) -> None:
        commands = {row.id: row.command for row in rows}
        self.trials: dict[str, list[Trial]] = {id_: [] for id_ in commands}
        self.smallest: dict[str, Smallest] = {}
        for line in lines:
            if commands.get(line.row) == line.command:
                self.add(line)

    def add(self, line: Trial | Smallest) -> None:
        """Trials of the current default strategy replace those of an earlier one."""
        if isinstance(line, Smallest):
            self.smallest[line.row] = line
        elif line.strategy == DEFAULT_STRATEGY:
            self.trials[line.row] = [*self.current(line.row), line]
        elif not self.current(line.row):
            self.trials[line.row].append(line)

    def current(self, row: str) -> list[Trial]:
        """The row's trials with the current default strategy."""
        return [trial for trial in self.trials[row] if trial.strategy == DEFAULT_STRATEGY]


def read_lines(path: Path) -> list[Trial | Smallest]:
    """Empty if the file does not exist. A torn last line is ignored."""
    if not path.exists():
        return []
    decoder = msgspec.json.Decoder(Trial | Smallest)
    lines = path.read_bytes().split(b"\n")
    try:
        return [decoder.decode(line) for line in lines[:-1] if line]
    except msgspec.DecodeError as error:
        raise UserError(f"{path} is not a record of real bugs: {error}; name another file with --state") from None
