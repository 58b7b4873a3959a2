"""The benchmark's results as Markdown."""

from collections import Counter, defaultdict
from collections.abc import Sequence

from benchmarks.search.campaigns import Episode, Run
from benchmarks.search.oracle import BUGS
from benchmarks.search.rates import Tally, mean_ratio, ratio
from harness.devtools.markdown import markdown_table

RAREST = (
    "append-always-truncates", "stale-append-reply-counted", "empty-log-votes-as-term-zero", "stale-vote-counted",
    "torn-tail-left-in-log", "commit-old-term", "stale-snapshot", "log-trimmed-before-snapshot",
)  # fmt: skip
"""The third of the bugs that version 0.2 triggered least often under the seeds 1000, 2000 and 3000.

Choosing them anew from a comparison's own runs would pick those with bad luck, and so exaggerate any gain.
"""
OTHERS = tuple(bug for bug in BUGS if bug not in RAREST)
GROUPS = {"the rarest third": RAREST, "the others": OTHERS}
BUGS_NAMED = 2


def comparison(before: Sequence[Run], after: Sequence[Run]) -> str:
    first, second = Tally(before), Tally(after)
    rows = [(bug, first.rate(bug), second.rate(bug), ratio(first, second, bug)) for bug in (*RAREST, *OTHERS)]
    lines = [
        f"Triggers per processor minute, from {first.minutes:.1f} and {second.minutes:.1f} minutes, with 95 % intervals.",
        "",
        markdown_table(("bug", "before", "after", "ratio"), rows),
        "",
    ]
    for name, bugs in GROUPS.items():
        mean = mean_ratio(before, after, bugs)
        verdict = "no difference shown"
        if mean.low > 1 or mean.high < 1:
            verdict = "better" if mean.value > 1 else "worse"
        lines.append(f"Geometric mean of {name}: {mean}, {verdict}")
    return "\n".join(lines)


def by_part(runs: Sequence[Run]) -> str:
    """For each part of an episode: its share of the cost, and the bugs that depend on it most."""
    episodes = [episode for run in runs for episode in run.episodes]
    totals = Tally(runs).triggered
    total_cost = sum(episode.cost for episode in episodes)
    with_part: dict[str, list[Episode]] = defaultdict(list)
    for episode in episodes:
        for part in episode.parts:
            with_part[part].append(episode)
    rows = []
    for part, own in sorted(with_part.items()):
        triggered = Counter(bug for episode in own for bug in episode.triggered)
        ranked = sorted(triggered, key=lambda bug: -triggered[bug] / (totals[bug] + 1))
        named = ", ".join(f"{bug} {triggered[bug]} of {totals[bug]}" for bug in ranked[:BUGS_NAMED])
        rows.append((part, len(own), f"{sum(episode.cost for episode in own) / total_cost:.0%}", named))
    return markdown_table(("part", "episodes", "cost", "triggers"), rows)


def reached_and_triggered(runs: Sequence[Run]) -> str:
    reached = Counter(bug for run in runs for episode in run.episodes for bug in episode.reached)
    triggered = Tally(runs).triggered
    return markdown_table(("bug", "reached", "triggered"), [(bug, reached[bug], triggered[bug]) for bug in BUGS])
