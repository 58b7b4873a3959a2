"""explanation.json: the evidence for a run's failure, as `torture explain` has observed it."""

from pathlib import Path
from typing import Literal

import msgspec

from harness.host.files import write_atomically
from harness.record.results import SHRUNK_RUN

FILE = "explanation.json"
FORMAT_VERSION = 1
Lane = Literal["node", "disk", "client", "fault"]


class Frame(msgspec.Struct, frozen=True, omit_defaults=True):
    function: str
    file: str = ""
    line: int = 0
    is_own: bool = True
    """False for the code of runtimes and standard libraries."""


class Event(msgspec.Struct, frozen=True, omit_defaults=True):
    """One line of evidence."""

    time_ns: int
    """Counted from the start of the load."""
    node: str
    """Empty for a fault."""
    text: str
    lane: Lane = "node"
    until_ns: int | None = None
    """When a fault or a sync ended, or when a message arrived."""
    peer: str = ""
    """The sender of a message that has arrived, or the receiver of one that was sent."""
    sent_ns: int | None = None
    """When a message that has arrived was sent."""
    nodes: tuple[str, ...] = ()
    """The targets of a fault, the other receivers of a message, or the other nodes at which the same has happened."""
    data: str = ""
    """The decoded message or record, or else a part of its bytes, with escapes for those that are not printable."""
    stack: tuple[Frame, ...] = ()
    """The innermost frame comes first."""
    is_key: bool = False
    """Whether it is the failure itself, or destroyed or endangered data."""
    column: int = 0
    """If operations are shown side by side: 1 for the left one, and 2 for those on the right."""
    breaks: str = ""
    """For the first step of a disputed instance that breaks a rule: that rule."""


class Source(msgspec.Struct, frozen=True):
    """The lines around a frame, if its file was at hand."""

    file: str
    line: int
    first_line: int
    lines: tuple[str, ...]


class Explanation(msgspec.Struct, frozen=True, kw_only=True):
    """What a replay of a failure has shown. It states only what was observed."""

    headline: str
    """The violation."""
    rule: str
    """The rule that it breaks."""
    summary: tuple[str, ...] = ()
    """The main observations, each in one sentence."""
    events: tuple[Event, ...] = ()
    """The evidence in the order of time. Each has ``time_ns``, ``node``, ``text``, ``data`` and a ``stack``."""
    notes: tuple[str, ...] = ()
    """What could not be observed, and why."""
    exact: bool = False
    """Whether the events are those of the recorded run. If not, a note says what they are."""
    replays: int = 0
    """How many replays it took."""
    nodes: tuple[str, ...] = ()
    """The names of the nodes."""
    sources: tuple[Source, ...] = ()
    """The source lines around the stacks' frames, as far as the files were found."""
    version: int = FORMAT_VERSION
    """The version of this format."""
    more_events: tuple[Event, ...] = ()
    """Further events, on which the failure depends less or not at all. Only the report shows them."""
    instance: str = ""
    """The disputed instance of a ``Consensus``, if the explanation is its story."""


def write_explanation(directory: Path, explanation: Explanation) -> None:
    write_atomically(directory / FILE, msgspec.json.format(msgspec.json.encode(explanation), indent=2))


def read_explanation(directory: Path) -> Explanation | None:
    """None if the run has not been explained, or the file cannot be read."""
    try:
        explanation = msgspec.json.decode((directory / FILE).read_bytes(), type=Explanation)
    except OSError, msgspec.DecodeError:
        return None
    return explanation if explanation.version <= FORMAT_VERSION else None


def find_explanation(run: Path) -> Explanation | None:
    """The explanation of the run's shrunk run, or else its own."""
    return read_explanation(run / SHRUNK_RUN) or read_explanation(run)


def run_to_explain(run: Path) -> Path:
    """The shrunk run, if there is one."""
    return run / SHRUNK_RUN if (run / SHRUNK_RUN / "results.json").is_file() else run
