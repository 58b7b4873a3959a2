"""Shows the scores, on the page ``store/real-bugs.md`` and in the terminal."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from harness.devtools.known_bugs.releases.catalogue import Bug, bugs_in_view, bugs_set_aside, read_releases
from harness.devtools.known_bugs.state import NOT_MEASURED, Score
from harness.devtools.markdown import markdown_table
from harness.runs.system_plan import DEFAULT_STRATEGY
from harness.text.plurals import count

SOON_S = 120
INTRODUCTION = """\
## Fixed bugs in published releases

```sh
torture matrix --systems --releases --write                      # ten processor minutes for each release
torture matrix --systems --releases --revision COMMIT            # another version of the harness
torture matrix --systems --releases --ids etcd-3.4.3 --budget 120 --state store/try.jsonl
```

The bugs were chosen from changelogs and issues. Each release gets one campaign for all its bugs, with the bundled system file
and the safest configuration that the program documents. The campaign does not shrink or explain its findings.
The command unpacks the releases into `build/releases/`, for which it needs pip, micromamba and Debian's apt.
It keeps the campaigns in `store/releases/`, and continues them after an interrupt or with a larger `--budget`.

A bug is *found* if a failed run has its symptom, and a retest of that run on the fixed release does not.
`--write` adds a column to this page, with the processor time that the campaign had used when that run ended.
A bug may also be found in another release than the listed one, if that release has it too. Each bug counts only once.

That retest is weak evidence: it has few runs of a plan that is not shrunk, and the fixed release has many other fixes too.
So a find is *unconfirmed*, and does not count, in two cases: the run could also show another bug with the same symptom, or
the fixed release failed in a retest.

The column *written plan* says whether a plan that was written for the bug triggers it. If so, the harness has the
necessary faults, and a miss is due to its search or its checks.
`harness/devtools/known_bugs/releases/bugs/` has each bug's defect, symptom, plan and evidence, or what prevents a plan.

**A score on these bugs is not blind**: several of the search's scenarios are modelled on them.
Each release gets only one campaign, and another seed finds other bugs.
[Measurements](../docs/reference/measured.md#real-bugs) has blind scores for other programs.
"""

ScoresBySide = dict[str, dict[str, Score]]
"""The name of a side -> release id -> its latest score."""


def sections(scores: Sequence[Score]) -> list[str]:
    """The blocks of the page. It names a bug that is set aside only once that has a score."""
    sides = _by_side(scores)
    scored = {id_ for side in sides.values() for score in side.values() for id_ in score.bugs}
    set_aside = bugs_set_aside()
    blocks = [INTRODUCTION, *_bug_blocks(bugs_in_view(), sides), "### Bugs set aside"]
    blocks.append(
        f"These {len(set_aside)} bugs are a random part of the same collection, with a score of their own. "
        "It is not blind either. Add `--set-aside` to the command above to compute it from the same campaigns."
    )
    if revealed := [bug for bug in set_aside if bug.id in scored]:
        blocks += _bug_blocks(revealed, sides)
    about = (
        "A failure that matches no listed bug is another bug, a documented limitation or a false alarm. "
        "`--ids newest` searches the newest release of each program for those."
    )
    blocks += ["### Other failures", about]
    if sides:
        columns = ("release", "settings", "measured by", "runs", "other failures")
        blocks.append(markdown_table(columns, _campaign_rows(scores)))
    return blocks


def summary(bugs: Sequence[Bug], scores: Sequence[Score]) -> Iterator[str]:
    """The lines for the terminal."""
    for score in scores:
        yield f"{score.row}: {_runs(score)}"
        for bug in bugs:
            if _best_score(bug, [score]):
                seed = score.bugs[bug.id].seed
                which_run = "" if seed is None else f" (seed {seed})"
                yield f"  {bug.id}: {_result(bug, score)}{which_run}"
        for other in score.unmatched:
            yield f"  no listed bug: {other.title} ({count(other.runs, 'run')}, first seed {other.seed})"


def totals(bugs: Sequence[Bug], scores: Collection[Score]) -> str:
    measured = [(bug, score) for bug in bugs if (score := _best_score(bug, scores))]
    certain = [score.bugs[bug.id] for bug, score in measured if not _is_unconfirmed(bug, score)]
    times_s = [result.found_s for result in certain if result.found_s is not None]
    unconfirmed = len(measured) - len(certain)
    soon = sum(time_s <= SOON_S for time_s in times_s)
    early = f", {soon} within {SOON_S} s" if soon < len(times_s) else ""
    return f"found {len(times_s)} of {len(measured)} bugs{early}; {unconfirmed} more unconfirmed"


def is_found(bug: Bug, score: Score) -> bool:
    return bug.id in score.bugs and score.bugs[bug.id].found_s is not None and not _is_unconfirmed(bug, score)


def _best_score(bug: Bug, scores: Iterable[Score]) -> Score | None:
    """The one with the earliest find. A miss counts only in the release that is known to have the bug."""
    scored = [score for score in scores if bug.id in score.bugs]
    finds = [score for score in scored if score.bugs[bug.id].found_s is not None]
    if finds:
        return min(finds, key=lambda score: (_is_unconfirmed(bug, score), score.bugs[bug.id].found_s))
    return next((score for score in scored if score.row == bug.buggy), None)


def _by_side(scores: Iterable[Score]) -> ScoresBySide:
    names: dict[tuple[str, str], str] = {}
    sides: ScoresBySide = {}
    for score in scores:
        if score.side not in names:
            name = score.measured_by
            if score.strategy != DEFAULT_STRATEGY:
                name += f" with `{score.strategy}`"
            if name in sides:  # the same commit with other edits
                name += f" (source {score.code})"
            names[score.side] = name
        sides.setdefault(names[score.side], {})[score.row] = score
    return sides


def _bug_blocks(bugs: Sequence[Bug], all_sides: ScoresBySide) -> list[str]:
    """A side that has only searched the newest releases gets no column."""
    sides = {name: side for name, side in all_sides.items() if any(score.bugs for score in side.values())}
    releases = read_releases()
    rows = []
    for bug in bugs:
        versions = f"{releases[bug.buggy].version}, {releases[bug.fixed].version}"
        results = (_result(bug, _best_score(bug, side.values())) for side in sides.values())
        rows.append((f"[{bug.id}]({bug.link})", versions, bug.triggered, *results))
    lines = [f"* The harness at {name} {totals(bugs, side.values())}." for name, side in sides.items()]
    table = markdown_table(("bug", "buggy, fixed", "written plan", *sides), rows)
    return ["\n".join(lines) or "No score is recorded for this release.", table]


def _result(bug: Bug, score: Score | None) -> str:
    if score is None or bug.id not in score.bugs:
        return NOT_MEASURED
    result = score.bugs[bug.id]
    if result.found_s is None:
        remark = "; the fixed release has the symptom too" if result.refuted else ""
        return f"not in {score.budget_s} s{remark}"
    remark = ", unconfirmed" if _is_unconfirmed(bug, score) else ""
    where = "" if score.row == bug.buggy else f" in {score.row}"
    return f"{result.found_s:.0f} s{where}{remark}"


def _is_unconfirmed(bug: Bug, score: Score) -> bool:
    result = score.bugs[bug.id]
    return result.found_s is not None and bool(bug.tell_apart or result.refuted or result.fixed_fails_otherwise)


def _runs(score: Score) -> str:
    verdicts = ", ".join(f"{runs} {verdict}" for verdict, runs in sorted(score.verdicts.items()))
    return f"{verdicts or 'no run'} in {score.budget_s} s"


def _campaign_rows(scores: Sequence[Score]) -> Iterator[tuple[str, ...]]:
    latest = {score.row: score for score in scores if score.strategy == DEFAULT_STRATEGY}
    for release in read_releases().values():
        if release.newest and (score := latest.get(release.id)):
            # A title quotes the program's output, which must not become markup.
            others = "; ".join(f"`{other.title.replace('`', '')}` ({other.runs})" for other in score.unmatched)
            yield release.id, ", ".join(score.settings) or "defaults", score.measured_by, _runs(score), others or "none"
