"""Runs campaigns against the witness with any revision of the harness, and reads what they have triggered."""

import json
import shlex
from bisect import bisect_right
from pathlib import Path
from typing import NamedTuple

import click
import msgspec

from benchmarks.children import ROOT
from benchmarks.search.oracle import Record, sightings
from benchmarks.search.witness_system import RECORDS
from harness.devtools.revisions import run_python
from harness.errors import UserError
from harness.regression.checkout import check_out
from harness.regression.repository import Repository

SYSTEM = Path(__file__).with_name("witness_system.py")
QUOTED_LINES = 40
RUN_END = "the end of the run"


class Episode(NamedTuple):
    parts: tuple[str, ...]
    cost: int
    """The search's own estimate of its processor time, in client operations."""
    reached: set[str]
    triggered: set[str]
    """A bug counts once in an episode, because one failure is enough for a finding."""


class Run(NamedTuple):
    processor_s: float
    episodes: list[Episode]


def tree_of(revision: str, scratch: Path) -> Path:
    """A directory with the source of the harness. ``revision`` is such a directory, or a name that Git knows."""
    if Path(revision, "harness").is_dir():
        return Path(revision).resolve()
    repository = Repository(ROOT)
    try:
        check_out(repository, repository.commit(revision), scratch)
    except UserError as error:
        raise click.UsageError(f"{revision} is neither a directory with the harness nor a revision: {error}") from None
    return scratch


def run_campaign(tree: Path, options: str, seed: int, seconds: float, directory: Path) -> None:
    """One campaign on one core, with the harness in ``tree`` and these further options of `torture simulate`."""
    records = directory / "records"
    records.mkdir(parents=True)
    command = ["-m", "harness", "simulate", f"--system={SYSTEM}", "--jobs=1", f"--seed={seed}"]
    command += [f"--for={seconds}s", f"--store={directory / 'store'}", *shlex.split(options)]
    output = directory / "output.txt"
    with output.open("w") as file:
        done = run_python(tree, command, {RECORDS: str(records)}, cwd=tree, stdout=file, stderr=file)
    if done.returncode:
        ending = "\n".join(output.read_text().splitlines()[-QUOTED_LINES:])
        raise click.ClickException(f"a campaign on the correct server ended with code {done.returncode}:\n{ending}")


def read_runs(directory: Path) -> list[Run]:
    """The runs of all campaigns below the directory."""
    runs = []
    for records in sorted(directory.glob("*/records")):
        campaign = records.with_name("store") / "campaign" / "latest"
        episodes = map(json.loads, (campaign / "episodes.jsonl").read_text().splitlines())
        costs = {(episode["seed"], episode["scenario"]): episode["cost"] for episode in episodes}
        for row in map(json.loads, (campaign / "rows.jsonl").read_text().splitlines()):
            record = msgspec.json.decode((records / f"{row['seed']}.json").read_bytes(), type=Record)
            own_costs = {name: costs.get((row["seed"], name), 0) for _, name in record.episodes}
            runs.append(Run(row["processor_s"], episodes_of(record, own_costs)))
    if not runs:
        raise click.ClickException(f"no run has finished in {directory}; allow more time")
    return runs


def episodes_of(record: Record, costs: dict[str, int]) -> list[Episode]:
    """Attribute each sighting to the episode in which it happened, or else to the final power cut."""
    starts_ns = [time_ns for time_ns, _ in record.episodes]
    episodes = []
    for _, name in record.episodes:
        _number, _, parts = name.partition(": ")
        episodes.append(Episode(tuple(parts.split(" + ")), costs[name], set(), set()))
    final_cut_ns = max((time_ns for time_ns, _ in record.power_cuts), default=0)
    if final_cut_ns >= max(starts_ns, default=0):
        starts_ns.append(final_cut_ns)
        episodes.append(Episode((RUN_END,), 0, set(), set()))
    for sighting in sightings(record):
        episode = episodes[max(0, bisect_right(starts_ns, sighting.time_ns) - 1)]
        episode.reached.add(sighting.bug)
        if sighting.is_triggered:
            episode.triggered.add(sighting.bug)
    return episodes
