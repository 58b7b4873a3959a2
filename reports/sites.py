"""The report's section on the guided fault search: the faults injected at each *site* (a log line, file operation or source
line at which a fault can be triggered), and the progress over a campaign. A *strike* is one fault injected at a site."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from harness.record.search_files import Step, read_search, read_sites
from nemesis.sites import CODE, FILE
from nemesis.storm.memory import PLAYED, STEADY, Memory

MAX_COLUMNS = 9
"""Less frequent fault kinds share one column."""
OTHER_KINDS = "other"
CURVES = {
    "sites": "sites known",
    "pairs": "pairs of site and fault tried",
    "lines_stalled": "lines stalled",
    "lines_covered": "lines covered",
}
WIDTH, HEIGHT, MAX_POINTS = 200, 60, 200


@dataclass(frozen=True)
class SiteRow:
    site: str
    contexts: tuple[str, ...]
    strikes: tuple[int, ...]
    """The number of faults injected here, for each column."""


@dataclass(frozen=True)
class Curve:
    name: str
    total: int
    recent: int
    """How much ``total`` grew during the last quarter of the runs."""
    points: str
    """The ``points`` attribute of an SVG polyline."""


@dataclass(frozen=True)
class SearchSummary:
    episodes: int
    columns: tuple[str, ...]
    rows: tuple[SiteRow, ...]
    """File operations first, then the other sites. Within each group, the sites with the fewest faults come first."""
    lines_known: int
    lines_stalled: int
    stimuli: tuple[tuple[str, int], ...]
    runs: int
    curves: tuple[Curve, ...]

    @property
    def struck(self) -> int:
        return sum(any(row.strikes) for row in self.rows)

    @property
    def sentence(self) -> str:
        parts = [f"{self.episodes:,} episodes struck {self.struck:,} of {len(self.rows):,} learned sites"]
        if self.lines_known:
            parts.append(f" and stalled {self.lines_stalled:,} of {self.lines_known:,} source lines")
        if added := [f"{one.recent:,} {one.name}" for one in self.curves if one.recent]:
            parts.append(f"; the last quarter of the runs added {', '.join(added)}")
        elif self.curves:
            parts.append("; the last quarter of the runs added nothing")
        return "".join(parts)


def reached(directory: Path) -> SearchSummary | None:
    """Read the search's results from a run or campaign directory. Returns None if the search did not generate its faults."""
    memory = read_sites(directory)
    if memory is None or not memory.episodes:
        return None
    search = read_search(directory)
    progress = search.progress if search else []
    columns, rows = _table(memory)
    lines = {site for site in memory.all_sites() if site.startswith(CODE)}
    chosen = {key.removeprefix(PLAYED): count for key, count in memory.tried.items() if key.startswith(PLAYED)}
    return SearchSummary(
        memory.episodes,
        columns,
        rows,
        len(lines),
        len(lines & memory.strikes.keys()),
        tuple(Counter(chosen).most_common()),
        len(progress),
        tuple(_curve(progress, field) for field in CURVES if len(progress) >= 4 and getattr(progress[-1], field)),
    )


def _table(memory: Memory) -> tuple[tuple[str, ...], tuple[SiteRow, ...]]:
    sites = memory.observable_sites()
    totals: Counter[str] = Counter()
    for site in sorted(sites):
        totals.update(memory.strikes.get(site, {}))
    named = [kind for kind, _ in totals.most_common(MAX_COLUMNS)]
    rows = []
    for site in sites:
        kinds = memory.strikes.get(site, {})
        counts = [kinds.get(kind, 0) for kind in named]
        counts += [sum(kinds.values()) - sum(counts)] if len(totals) > len(named) else []
        contexts = [context for context, known in memory.sites.items() if site in known]
        rows.append(SiteRow(site, (STEADY,) if STEADY in contexts else tuple(contexts), tuple(counts)))
    rows.sort(key=lambda row: (not row.site.startswith(FILE), sum(row.strikes), row.site))
    return (*named, *([OTHER_KINDS] if len(totals) > len(named) else [])), tuple(rows)


def _curve(progress: list[Step], field: str) -> Curve:
    values = [0, *(getattr(step, field) for step in progress)]
    runs, highest = len(progress), max(values)
    sampled = sorted({*range(0, runs, max(1, runs // MAX_POINTS)), runs})
    points = " ".join(f"{WIDTH * run / runs:.1f},{HEIGHT * (1 - values[run] / highest):.1f}" for run in sampled)
    return Curve(CURVES[field], values[-1], max(0, values[-1] - values[runs - runs // 4]), points)
