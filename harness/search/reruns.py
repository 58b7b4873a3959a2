"""Finds out which faults a failure needs, by running its plan again without each of them.

This is done only on a deterministic backend and for a short plan that somebody wrote. ``torture shrink`` does it for any plan.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.record.results import RERUNS, Reruns, Results, Verdict, read_results
from harness.record.rows import RecordedRun
from harness.runs.checking import check_run
from harness.search.runner import Runner
from nemesis.plan import Plan, PlanError, load_plan

MOST_RERUNS = 12
BUDGET_S = 30.0
"""No rerun starts after this time. The remaining faults are listed without blame."""


def find_causes(runner: Runner, directory: Path, announce: Callable[[str], None]) -> Results | None:
    """The run's results with the causes in them; None if there are no reruns for this run."""
    if not runner.deterministic or runner.in_memory or not (directory / "results.json").is_file():
        return None
    plan, results = load_plan(directory / "plan.json"), read_results(directory)
    failure = runner.read(results, directory)
    if not failure.rule or plan.built_in or any(fault.scenario for fault in plan.faults):
        return None
    candidates = {
        fault.index: replace(plan, faults=plan.faults[: fault.index] + plan.faults[fault.index + 1 :])
        for fault in results.faults
        if fault.landed and (fault.begin_ns or 0) <= failure.time_ns
    }
    if plan.final_power_cut and _after_final_cut(directory, results.started_ns + failure.time_ns):
        candidates[-1] = replace(plan, final_power_cut=False)
    if not 0 < len(candidates) <= MOST_RERUNS:
        return None
    announce(f"rerunning without each fault, to find the cause (up to {len(candidates)} runs)")
    until_s = time.monotonic() + BUDGET_S
    recurs = {
        index: _recurs(runner, one, failure.rule) for index, one in candidates.items() if time.monotonic() < until_s
    }
    needed, not_needed = (tuple(index for index in recurs if recurs[index] is outcome) for outcome in (False, True))
    (directory / RERUNS).write_bytes(msgspec.json.encode(Reruns(failure.rule, needed, not_needed)))
    return check_run(directory)


def _after_final_cut(directory: Path, time_ns: int) -> bool:
    rows = RecordedRun(directory).faults()
    return any(row.fault < 0 and row.edge == "begin" and row.time_ns <= time_ns for row in rows)


def _recurs(runner: Runner, plan: Plan, rule: str) -> bool | None:
    """None: the rerun says nothing, because it ended in an error or failed in another way."""
    try:
        attempt = runner.attempt(plan, None)
    except (PlanError, UserError, HarnessFault):
        return None
    if any(runner.same_failure(rule, violation.rule) for violation in attempt.violations):
        return True
    return None if attempt.verdict in (Verdict.ERROR, Verdict.FAIL) else False
