"""Finds out which faults a failure needs, by running its plan again without each of them.

This is done only on a deterministic backend and for a short plan that the user wrote. ``torture shrink`` does it for
any plan.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.failures.reproducing.needed_faults import FaultTrials
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Runner
from harness.record.results import RERUNS, Reruns, Results, Verdict, read_results
from harness.record.rows import RecordedRun
from harness.record.search_files import write_json
from harness.runs.checking import check_run
from harness.runs.failure_inbox import reproducing
from harness.stored.plans import load_plan
from harness.text.plurals import count
from nemesis.backend_interface import UNPLANNED
from nemesis.plan import Plan, PlanError

FINAL_CUT = -1
"""Stands for the index of the final power cut, which is not among the plan's faults."""
MAX_RERUNS = 12
BUDGET_S = 30.0
"""No rerun starts after this time. The remaining faults are then marked neither as needed nor as not needed."""


def can_find_causes(runner: Runner, directory: Path) -> bool:
    return bool(_candidates(runner, directory))


def _candidates(runner: Runner, directory: Path) -> dict[int, Plan]:
    """The plans to rerun; none if the run does not qualify."""
    if not isinstance(runner, RecordedRunner) or not runner.deterministic or not (directory / "results.json").is_file():
        return {}
    if threading.current_thread() is not threading.main_thread():  # backends fork and handle signals
        return {}
    plan, results = load_plan(directory / "plan.json"), read_results(directory)
    if results.interrupted or any(fault.scenario for fault in plan.faults):
        return {}
    failure = runner.read(results, directory)
    candidates = _without_each_fault(plan, results, directory, failure.time_ns) if failure.rule else {}
    return candidates if len(candidates) <= MAX_RERUNS else {}


def find_causes(runner: Runner, directory: Path, announce: Callable[[str], None] | None = None) -> Results | None:
    """Rerun the plan without each fault, and return the updated results. Returns None if the run does not qualify."""
    candidates = _candidates(runner, directory)
    if not candidates:
        return None
    assert isinstance(runner, RecordedRunner)
    failure = runner.read(read_results(directory), directory)
    if announce is not None:
        announce(f"rerunning without each fault, to find the cause (up to {count(len(candidates), 'run')})")
    until_s = time.monotonic() + BUDGET_S

    def recurs_without(group: Sequence[int]) -> bool | None:
        [index] = group
        return _recurs(runner, candidates[index], failure.rule) if time.monotonic() < until_s else None

    trials = FaultTrials(recurs_without, MAX_RERUNS)
    symptoms = [one.symptom for one in failure.failures]
    with reproducing(*symptoms), suppress(KeyboardInterrupt):  # the verdict is already known
        trials.run([index] for index in candidates)
    with suppress(OSError):
        write_json(directory / RERUNS, Reruns(failure.rule, tuple(trials.needed), tuple(trials.harmless)))
        return check_run(directory)
    return None


def _without_each_fault(plan: Plan, results: Results, directory: Path, failed_ns: int) -> dict[int, Plan]:
    """The index of each fault that took effect before the failure -> the plan without it."""
    plans = {}
    for fault in results.faults:
        if fault.landed and (fault.begin_ns or 0) <= failed_ns:
            plans[fault.index] = replace(plan, faults=plan.faults[: fault.index] + plan.faults[fault.index + 1 :])
    if plan.final_power_cut and _after_final_cut(directory, results.started_ns + failed_ns):
        plans[FINAL_CUT] = replace(plan, final_power_cut=False)
    return plans


def _after_final_cut(directory: Path, time_ns: int) -> bool:
    rows = RecordedRun(directory).faults()
    return any(row.fault == UNPLANNED and row.edge == "begin" and row.time_ns <= time_ns for row in rows)


def _recurs(runner: Runner, plan: Plan, rule: str) -> bool | None:
    """Whether the failure recurs. None if the rerun ended in an error or failed in another way."""
    try:
        attempt = runner.attempt(plan, None)
    except PlanError, UserError, HarnessFault:
        return None
    if any(runner.same_failure(rule, violation.rule) for violation in attempt.violations):
        return True
    return None if attempt.verdict in (Verdict.ERROR, Verdict.FAIL) else False
