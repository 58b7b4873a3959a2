"""The record of known bugs, one JSON line for each trial, each shrunk plan and each score of a release.

A result names the version of the harness that measured it. A trial counts only while its row has the same command.
"""

import re
from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.devtools.known_bugs.rows import Row
from harness.record import state_file

NOT_MEASURED = "not measured"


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
    strategy: str = "fixed-scenarios"
    runs: int = 1
    cpu_s: float | None = None
    """The processor time of all ``runs``, including their checks."""
    defaults_missed_s: float | None = None
    """For a row with ``try_defaults``: the processor time spent without finding it, before its options were used."""
    measured_by: str = "unknown"


class Smallest(msgspec.Struct, frozen=True, tag="smallest", omit_defaults=True):
    """The result of shrinking a plan that reproduces a row."""

    row: str
    command: str
    rule: str
    sentence: str
    faults: tuple[str, ...]
    """One sentence for each fault."""
    last_cut: bool
    """Whether the plan needs the final power cut of all nodes."""
    shown: int
    """The plan was run ``of`` more times, and reproduced the failure this often."""
    of: int
    minimal: bool

    @property
    def needs(self) -> str:
        """Either "no fault", "one fault" or "a schedule". A single fault with a trigger also counts as a schedule."""
        count = len(self.faults) + self.last_cut
        timed = any(re.match(r"(#\d+ )?(when |.{1,12} after )", fault) for fault in self.faults)
        if count > 1 or timed:
            return "a schedule"
        return "one fault" if count else "no fault"


class BugResult(msgspec.Struct, omit_defaults=True):
    found_s: float | None = None
    """The campaign's processor time at the first find."""
    seed: int | None = None
    rule: str = ""
    refuted: int = 0
    """How many runs had the symptom on the fixed release too."""
    fixed_fails_otherwise: bool = False
    """Whether the retest ended in another failure, which may have hidden the symptom."""
    doubtful: int = 0
    """How many retests ended so."""


class Unmatched(msgspec.Struct):
    """A symptom that is no listed bug, and the first run that had it."""

    title: str
    seed: int
    found_s: float
    runs: int = 0


class Score(msgspec.Struct, frozen=True, tag="score"):
    """What one campaign has found in a release. A later score of the same side replaces it."""

    row: str
    """The id of the release."""
    settings: tuple[str, ...]
    measured_by: str
    code: str
    """A hash of that version's source."""
    strategy: str
    budget_s: int
    verdicts: dict[str, int]
    """How many runs ended within the budget, by verdict."""
    bugs: dict[str, BugResult]
    unmatched: tuple[Unmatched, ...]

    @property
    def side(self) -> tuple[str, str]:
        return self.code, self.strategy


Line = Trial | Smallest | Score


class State:
    """The lines that count, by row id. A shrunk plan counts only if it failed again."""

    def __init__(self, rows: Iterable[Row], lines: Iterable[Line]) -> None:
        commands = {row.id: row.command for row in rows}
        self.trials: dict[str, list[Trial]] = {id_: [] for id_ in commands}
        self.smallest: dict[str, Smallest] = {}
        self.scores: list[Score] = []
        for line in lines:
            if isinstance(line, Score):
                self.scores.append(line)
            elif commands.get(line.row) == line.command:
                self.add(line)

    def add(self, line: Trial | Smallest) -> None:
        if isinstance(line, Trial):
            self.trials[line.row].append(line)
        elif line.shown:
            self.smallest[line.row] = line


def read_lines(path: Path) -> list[Line]:
    return state_file.read(path, Line, "a result of `torture matrix --systems`")


def forget(path: Path, rows: Iterable[Row]) -> None:
    """Remove the lines of these rows from the record."""
    ids = {row.id for row in rows}
    kept = [line for line in read_lines(path) if line.row not in ids]
    path.write_bytes(msgspec.json.Encoder().encode_lines(kept))
