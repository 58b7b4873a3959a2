"""The files that store what the search has learned about *sites*.

Sites are the points in a program at which a fault can be injected.
"""

from pathlib import Path
from typing import Any

import msgspec

from harness.host.files import write_atomically
from harness.record.campaign_database import read_document
from harness.stored.search_memory import with_run_numbers, with_tallies
from harness.stored.strategy_names import with_todays_strategy
from nemesis.search_memory.memory import Memory
from nemesis.strategies.explored import Explored

SITES = "sites.json"
SEARCH = "search.json"
EPISODES = "episodes.jsonl"
MAX_STEPS = 128


class Step(msgspec.Struct, frozen=True):
    episodes: int
    """How many fault scenarios have run."""
    sites: int
    pairs: int
    """How many pairs of a site and a fault kind have been tried."""
    lines_stalled: int
    """At how many source lines a thread has been stalled."""
    lines_covered: int
    runs: int = 0
    """After how many runs it was taken."""


class Search(msgspec.Struct):
    """The state that a later campaign needs in order to continue this one."""

    system: str = ""
    """The system as ``--system`` takes it; empty for an object that was passed to the Python API."""
    name: str = ""
    options: dict[str, Any] = {}
    next_seed: int = 0
    progress: list[Step] = []
    """Evenly spaced steps and the latest one, over the runs of this campaign and of those that it continues."""
    known: str = ""
    """The file of known findings."""
    explored: Explored = msgspec.field(default_factory=Explored)
    """For a user's Paxos: the chains that it has played, and the states that they have reached."""

    @property
    def runs(self) -> int:
        return self.progress[-1].runs if self.progress else 0


def step_spacing(runs: int) -> int:
    """The number of runs between two steps. It is a power of two, so that doubling it keeps every other step."""
    return 1 << (max(0, runs - 1) // MAX_STEPS).bit_length()


def thinned(progress: list[Step]) -> list[Step]:
    """At most ``MAX_STEPS`` of the steps, of which there must be one or more."""
    *earlier, latest = progress
    spacing = step_spacing(latest.runs)
    return [*(step for step in earlier if step.runs % spacing == 0), latest]


def write_json(path: Path, content: object) -> None:
    write_atomically(path, msgspec.json.encode(content))


def _read[T](path: Path, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(read_document(path.parent, path.name), type=kind)
    except OSError, msgspec.DecodeError:
        return None


def read_sites(directory: Path) -> Memory | None:
    """None if the file is missing or damaged."""
    memory = _read(directory / SITES, Memory)
    return with_tallies(memory) if memory else None


def read_search(directory: Path) -> Search | None:
    search = _read(directory / SEARCH, Search)
    if search is None:
        return None
    search.options = with_todays_strategy(search.options)
    if search.progress:
        search.progress = thinned(with_run_numbers(search.progress))
    return search
