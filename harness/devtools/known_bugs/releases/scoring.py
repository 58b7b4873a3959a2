"""Decides which bugs the failed runs of a campaign show.

A find needs the bug's symptom, and a retest of that run on the fixed release which does not show the symptom.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.devtools.known_bugs.releases.catalogue import Bug
from harness.devtools.known_bugs.releases.signs import find_sign
from harness.devtools.known_bugs.state import BugResult, Unmatched
from harness.devtools.known_bugs.trial import found, seen_ns
from harness.failures.findings.symptoms import failures_in, title
from harness.failures.reproducing.retest import PlanRetest
from harness.record.results import Results, Violation, read_results
from harness.record.rows import RecordedRun
from harness.stored.plans import load_plan
from nemesis.plan import Plan

MAX_REFUTED = 3
"""If the fixed release has shown a symptom this often, a retest that does not show it would only be luck."""
MAX_DOUBTFUL = 3
"""If the fixed release fails in another way, the next run with the symptom is retested too, up to this many runs."""

Retester = Callable[[Path, str], PlanRetest]
"""Retests a run on the release with this id."""


@dataclass(frozen=True)
class FailedRun:
    seed: int
    at_s: float
    directory: Path


def score(
    bugs: Sequence[Bug], runs: Iterable[FailedRun], retest: Retester
) -> tuple[dict[str, BugResult], tuple[Unmatched, ...]]:
    """The result for each bug by its id, and the failures that are none of these bugs. ``runs`` are in order."""
    by_bug = {bug.id: BugResult() for bug in bugs}
    unmatched: dict[str, Unmatched] = {}
    most_specific_first = sorted(bugs, key=lambda bug: (bool(bug.tell_apart), not bug.logged))
    for run in runs:
        results = read_results(run.directory)
        explained: set[str] = set()
        for bug in most_specific_first:
            rules = [violation.rule for violation in _candidates(bug, results, run.directory)]
            if bug.tell_apart:
                rules = [rule for rule in rules if _kind(rule) not in explained]
            if rules and _confirm(bug, by_bug[bug.id], run, rules[0], retest):
                explained.update(map(_kind, rules))

        failures = failures_in(results.violations, run.directory, results.started_ns)
        titles = (title(failure.symptom) for failure in failures if _kind(failure.symptom.rule) not in explained)
        for name in dict.fromkeys(titles):
            unmatched.setdefault(name, Unmatched(name, run.seed, run.at_s)).runs += 1
    return by_bug, tuple(unmatched.values())


def bugs_shown(bugs: Sequence[Bug], run: Path) -> list[Bug]:
    """The bugs whose conditions the run meets. No retest is made."""
    results = read_results(run)
    return [bug for bug in bugs if any(_candidates(bug, results, run))]


def _kind(rule: str) -> str:
    """One bug breaks several rules of a kind, so each kind is evidence for only one bug of those that look alike."""
    return "unavailable" if rule.startswith(("crash/", "recovery/")) else "wrong data"


def _confirm(bug: Bug, result: BugResult, run: FailedRun, rule: str, retest: Retester) -> bool:
    """Whether a run with the symptom counts for the bug; after the first find, all do. Updates ``result``."""
    is_settled = not result.fixed_fails_otherwise or result.doubtful >= MAX_DOUBTFUL
    if result.found_s is not None and is_settled:
        return True
    if result.refuted >= MAX_REFUTED:
        return False

    failed_on_fixed = retest(run.directory, bug.fixed).run
    if failed_on_fixed and _symptoms(bug, read_results(Path(failed_on_fixed)), Path(failed_on_fixed)):
        result.refuted += 1
        return False

    result.doubtful += bool(failed_on_fixed)
    if result.found_s is None or not failed_on_fixed:
        result.found_s = run.at_s
        result.seed = run.seed
        result.rule = rule
        result.fixed_fails_otherwise = bool(failed_on_fixed)
    return True


def _symptoms(bug: Bug, results: Results, run: Path) -> list[Violation]:
    """Any crash can cause an outage, so that is no symptom unless a log line ties it to the bug."""
    violations = found(bug, results, run)
    if bug.sign:
        violations = [violation for violation in violations if find_sign(bug.sign)(violation, run)]
    has_crashed = any(violation.rule.startswith("crash/") for violation in results.violations)
    if has_crashed and not bug.logged:
        return [violation for violation in violations if not violation.rule.startswith("recovery/")]
    return violations


def _candidates(bug: Bug, results: Results, run: Path) -> Iterator[Violation]:
    """The violations that have the bug's symptom, in circumstances in which it can occur."""
    plan = load_plan(run / "plan.json")
    if bug.nodes not in (None, plan.cluster.nodes):
        return
    faults = list(_effective_faults(plan, results, run))
    for violation in _symptoms(bug, results, run):
        until_ns = seen_ns(results, violation) or results.duration_ns
        before = " ".join(name for time_ns, name in faults if time_ns <= until_ns)
        is_excluded = bug.not_after and re.search(bug.not_after, before)
        if re.search(bug.after, before) and not is_excluded:
            yield violation


def _effective_faults(plan: Plan, results: Results, run: Path) -> Iterator[tuple[int, str]]:
    """When each began, and its kind or the name of its action. Only the fault log has the final power cut."""
    without_effect = {fault.index for fault in results.faults if not fault.landed}
    for event in RecordedRun(run).faults():
        if event.edge == "begin" and event.fault not in without_effect:
            name = plan.faults[event.fault].params["name"] if event.kind == "action" else event.kind
            yield event.time_ns - results.started_ns, str(name)
