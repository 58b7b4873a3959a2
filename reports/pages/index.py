"""index.html: the runs and campaigns of a store with their verdicts, and a filter. It works offline."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.record.campaign_database import is_campaign
from harness.record.profile import is_profile, read_profiles, verdict_of
from harness.record.results import RANK, Verdict
from harness.stored.backend_names import migrated_results
from harness.text.lists import joined
from reports.figures.palette import VERDICT_WORDS
from reports.pages.campaign import read_campaign
from reports.pages.templating import render, write_page
from reports.text import profile_text

MAX_RUNS = 2_000
"""Only the newest runs are listed. The page says how many there are."""


class RunSummary(msgspec.Struct, frozen=True):
    """The part of results.json that the index shows."""

    name: str
    verdict: Verdict
    sentence: str
    seed: int
    backend: str
    deployment: str
    duration_ns: int
    interrupted: bool = False
    mutant: str | None = None


class GateSummary(msgspec.Struct, frozen=True):
    """The part of a line of the regression gate's history that the index shows."""

    verdict: Verdict
    sentence: str


@dataclass(frozen=True)
class Entry:
    """One run of the store. ``brief`` is None if its results are missing or damaged."""

    test: str
    run: str
    verdict: str
    brief: RunSummary | None
    link: str
    """The path of the run's report, or of its directory if it has no report, relative to the store."""


def write_index(store: Path) -> Path:
    """Write index.html into the store. Raises NotADirectoryError if there is no such directory."""
    if not store.is_dir():
        raise NotADirectoryError(
            f"{store} is not a directory of runs; pass the one that `torture run --store` wrote to"
        )
    runs = entries(store)
    totals = Counter(entry.verdict for entry in runs)
    worst_first = [*map(str, sorted(Verdict, key=RANK.__getitem__, reverse=True)), "NONE"]
    counts = [(verdict, VERDICT_WORDS[verdict], totals[verdict]) for verdict in worst_first if totals[verdict]]
    context = {
        "gate": _newest_gate(store),
        "store": store.name,
        "entries": runs[:MAX_RUNS],
        "total": len(runs),
        "counts": counts,
    }
    path = store / "index.html"
    write_page(path, render("index.html.j2", context, scripts=("report.js",)))
    return path


def _newest_gate(store: Path) -> GateSummary | None:
    try:
        *_, newest = (store / "gate" / "history.jsonl").read_bytes().splitlines()
        summary = msgspec.json.decode(newest, type=GateSummary)
    except (OSError, ValueError, msgspec.MsgspecError):
        return None
    return summary if (store / "gate" / "report.html").is_file() else None


def entries(store: Path) -> list[Entry]:
    """The runs of a store, newest first: directories two levels down; links such as ``latest`` are skipped."""
    runs = []
    for run in store.glob("*/*"):
        is_link = run.is_symlink() or run.parent.is_symlink()
        if run.is_dir() and not is_link:
            runs.append(_entry(run.parent.name, run))
    return sorted(runs, key=lambda entry: (entry.run, entry.test), reverse=True)


def _entry(test: str, run: Path) -> Entry:
    brief: RunSummary | None
    try:
        if is_campaign(run):
            brief = _campaign(test, run)
        elif is_profile(run):
            brief = profile_summary(run)
        else:
            brief = msgspec.json.decode(migrated_results((run / "results.json").read_bytes()), type=RunSummary)
    except (OSError, UserError, msgspec.MsgspecError):
        brief = None
    page = "report.html" if (run / "report.html").is_file() else ""
    return Entry(test, run.name, str(brief.verdict) if brief else "NONE", brief, f"{test}/{run.name}/{page}")


def profile_summary(directory: Path) -> RunSummary:
    """Raises UserError if the profile cannot be read."""
    profiles = read_profiles(directory)
    runs = [run for profile in profiles for run in profile.runs]
    return RunSummary(
        name=directory.parent.name,
        verdict=verdict_of(profiles),
        sentence=f"Profile of {joined([profile.name for profile in profiles])}. {profile_text.sentence(profiles)}",
        seed=min((run.seed for run in runs), default=0),
        backend=profiles[0].setup.backend,
        deployment=f"{len(runs):,} runs",
        duration_ns=profiles[0].setup.hold_ns,
    )


def _campaign(test: str, run: Path) -> RunSummary:
    campaign = read_campaign(run)
    seed = run.name.split("-", 1)[-1].split(".")[0]  # the name is TIME-SEED, perhaps with a suffix
    sentence = campaign.sentence
    if campaign.clusters:
        sentence += ": " + ", ".join(cluster.rule for cluster in campaign.clusters[:4])
    return RunSummary(
        name=test,
        verdict=Verdict(campaign.verdict),
        sentence=sentence,
        seed=int(seed) if seed.isdecimal() else 0,
        backend="simulator",
        deployment=f"{campaign.runs:,} runs",
        duration_ns=int(campaign.wall_s * 1e9),
        interrupted=campaign.interrupted,
    )
