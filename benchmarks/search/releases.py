"""Scores the search on published releases that have many known bugs, or compares two revisions of it there.

In a comparison, both sides search at the same time, because the work that fits into a processor second depends on the
machine's load.
"""

import dataclasses
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from multiprocessing.pool import ThreadPool

import click

from harness.devtools.known_bugs.releases.benchmark import Benchmark
from harness.devtools.known_bugs.releases.catalogue import Bug, Release, bugs_in_view, bugs_set_aside, read_releases
from harness.devtools.known_bugs.releases.side import Side
from harness.devtools.known_bugs.releases.tables import is_found
from harness.devtools.known_bugs.state import Score
from harness.devtools.markdown import markdown_table
from harness.errors import UserError
from harness.record import state_file
from harness.runs.system_plan import DEFAULT_STRATEGY

RICH_IN_BUGS = ("etcd-3.4.3", "etcd-3.5.1", "pysyncobj-0.3.7")
POSITIVE = click.IntRange(min=1)
RELEASE = click.Choice(list(read_releases()))
releases_option = click.option("--release", "ids", multiple=True, type=RELEASE, default=RICH_IN_BUGS, show_default=True)
seeds_option = click.option("--seeds", type=POSITIVE, default=3, show_default=True, help="Campaigns for each release.")
budget_option = click.option(
    "--budget", type=POSITIVE, default=600, show_default=True, help="Processor seconds for each campaign."
)


@click.command("score")
@click.argument("revision", default="HEAD")
@releases_option
@seeds_option
@budget_option
@click.option("--jobs", type=POSITIVE, default=2, show_default=True, help="How many campaigns run at once.")
def score_revision(revision: str, ids: tuple[str, ...], seeds: int, budget: int, jobs: int) -> None:
    """Count the real bugs that a Git revision finds. Repeat the command to go on after an interrupt."""
    side = _side(revision)
    bugs = (*bugs_in_view(), *bugs_set_aside())
    with ThreadPool(jobs) as threads:
        scores = threads.map(lambda campaign: campaign(side), _campaigns(bugs, ids, seeds, budget), chunksize=1)
    click.echo("\n".join(summary(bugs, scores)))


@click.command()
@click.argument("before")
@click.argument("after", default="HEAD")
@releases_option
@seeds_option
@budget_option
def releases(before: str, after: str, ids: tuple[str, ...], seeds: int, budget: int) -> None:
    """Compare the real bugs that two Git revisions find. Repeat the command to go on after an interrupt."""
    sides = [_side(before), _side(after)]
    if sides[0].code == sides[1].code:
        raise click.UsageError(f"{before} and {after} have the same search; commit your change first")
    bugs = (*bugs_in_view(), *bugs_set_aside())
    with ThreadPool(len(sides)) as threads:
        pairs = [threads.map(campaign, sides) for campaign in _campaigns(bugs, ids, seeds, budget)]
    scores_before, scores_after = zip(*pairs, strict=True)
    click.echo("\n".join(comparison(bugs, scores_before, scores_after)))


def _side(revision: str) -> Side:
    try:
        return Side.of(revision, DEFAULT_STRATEGY)
    except UserError as error:
        raise click.UsageError(str(error)) from None


def _campaigns(bugs: Sequence[Bug], ids: Sequence[str], seeds: int, budget_s: int) -> list[Callable[[Side], Score]]:
    chosen = [read_releases()[name] for name in ids]
    return [partial(_score, bugs, release, trial + 1, budget_s) for trial in range(seeds) for release in chosen]


def _score(bugs: Sequence[Bug], release: Release, trial: int, budget_s: int, side: Side) -> Score:
    side = dataclasses.replace(side, trial=trial)
    file = side.directory(release).with_name("scores.jsonl")
    state_file.create(file)
    outcome = Benchmark(side, bugs, file, partial(click.echo, err=True), budget_s).run([release])
    if not outcome.scores:
        raise click.ClickException(f"{side.version} has no score on {release.id}: {outcome.skipped[release.id]}")
    return outcome.scores[0]


def summary(bugs: Sequence[Bug], scores: Sequence[Score]) -> Iterator[str]:
    """There is one score for each campaign. Unconfirmed finds do not count."""
    rows = []
    for release in dict.fromkeys(score.row for score in scores):
        campaigns = [score for score in scores if score.row == release]
        found = [str(len(_finds(bugs, [score]))) for score in campaigns]
        rows.append((release, str(len(campaigns[0].bugs)), ", ".join(found)))
    yield markdown_table(("release", "listed bugs", "found with each seed"), rows)

    finds = _finds(bugs, scores)
    chances = sum(len(score.bugs) for score in scores)
    listed = {bug for score in scores for bug in score.bugs}
    yield f"finds: {sum(finds.values())} of {chances}"
    yield f"different bugs: {len(finds)} of {len(listed)}"
    yield f"never found: {', '.join(sorted(listed - finds.keys())) or 'none'}"


def comparison(bugs: Sequence[Bug], before: Sequence[Score], after: Sequence[Score]) -> Iterator[str]:
    """Each side has one score for each campaign. Unconfirmed finds do not count."""
    old, new = (_finds(bugs, scores) for scores in (before, after))
    rows = [(bug, str(old.get(bug, 0)), str(new.get(bug, 0))) for bug in old | new]
    yield markdown_table(("campaigns that found", "before", "after"), rows)
    for name, finds, scores in (("before", old, before), ("after", new, after)):
        runs = sum(sum(score.verdicts.values()) for score in scores)
        yield f"{name}: bugs {len(finds)}, finds {sum(finds.values())}, campaigns {len(scores)}, runs {runs}"
    yield f"gained: {', '.join(sorted(new.keys() - old.keys())) or 'none'}"
    yield f"lost: {', '.join(sorted(old.keys() - new.keys())) or 'none'}"


def _finds(bugs: Sequence[Bug], scores: Sequence[Score]) -> dict[str, int]:
    return {bug.id: found for bug in bugs if (found := sum(is_found(bug, score) for score in scores))}
