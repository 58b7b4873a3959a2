"""Floors for the scores that `torture matrix --systems --releases --state FILE` has recorded for this source."""

from pathlib import Path

import click

from harness.devtools.known_bugs.releases.catalogue import bugs_in_view, bugs_set_aside, read_releases
from harness.devtools.known_bugs.releases.side import Side
from harness.devtools.known_bugs.releases.tables import is_found
from harness.devtools.known_bugs.state import Score, read_lines
from harness.record.results import read_results
from harness.record.rows import RecordedRun
from harness.runs.system_plan import DEFAULT_STRATEGY

TRACED_DEFECTS = {
    "redis-8.8.0": "Bad file format reading the append only file",
    "etcd-3.5.30": "tocommit(*) is out of range",
}
"""A part of the title of each crash that is known to be real after a failed sync; see benchmarks/hunt/without-reproducer.md."""
DISK_ERRORS = ("io_error", "sync_error")


def current_scores(file: Path) -> list[Score]:
    """The latest score of each release. The file also holds those of earlier nights, which must not count."""
    side = Side.of(None, DEFAULT_STRATEGY)
    scores = (line for line in read_lines(file) if isinstance(line, Score))
    latest = {score.row: score for score in scores if score.side == (side.code, side.strategy)}
    return list(latest.values())


@click.command()
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--bugs", default=0, help="Fail if fewer known bugs were found and confirmed.")
@click.option("--passing", default=0, help="Fail if fewer of the newest releases passed.")
def floor(file: Path, bugs: int, passing: int) -> None:
    """Check the scores that `torture matrix --systems --releases --state FILE` has recorded."""
    scores = current_scores(file)
    known = (*bugs_in_view(), *bugs_set_aside())
    found = {bug.id for bug in known for score in scores if is_found(bug, score)}
    if len(found) < bugs:
        raise click.ClickException(f"known bugs found: {len(found)}, but the floor is {bugs}")
    passed = [score for score in scores if read_releases()[score.row].newest and _has_passed(score)]
    if len(passed) < passing:
        raise click.ClickException(f"newest releases that passed: {len(passed)}, but the floor is {passing}")


def _has_passed(score: Score) -> bool:
    defect = TRACED_DEFECTS.get(score.row)
    verdicts = score.verdicts.keys() - {"INCONCLUSIVE"}
    if defect and score.unmatched and all(defect in failure.title for failure in score.unmatched):
        runs = _failed_runs(score)
        if runs and all(map(_has_crashed_after_disk_error, runs)):
            verdicts.discard("FAIL")
    return verdicts == {"PASS"}


def _failed_runs(score: Score) -> list[Path]:
    directory = Side.of(None, DEFAULT_STRATEGY).directory(read_releases()[score.row])
    return list(directory.glob("failed/*"))


def _has_crashed_after_disk_error(run: Path) -> bool:
    """A simulated disk that lost synced data would cause the same crashes, so their titles are not enough.

    The hole that a failed sync leaves in a log appears at the next power cut, or sooner.
    """
    results = read_results(run)
    crashes = [violation for violation in results.violations if violation.rule.startswith("crash/")]
    if not crashes:
        return False
    crashed_ns = results.started_ns + (crashes[0].time_ns or 0)
    before = (event for event in RecordedRun(run).faults() if event.edge == "begin" and event.time_ns <= crashed_ns)
    kinds = [event.kind for event in before if crashes[0].agents[0] in event.targets]
    on_disk = [kind for kind in kinds if kind in (*DISK_ERRORS, "power")]
    return any(kind in DISK_ERRORS for kind in on_disk[-2:])
