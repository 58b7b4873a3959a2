"""Runs one trial of a row, which is a search with the default strategy, and shrinks the plan that it finds.

A *row* describes a known bug, or a *control* that must pass; see ``rows``.
"""

import importlib.metadata
import math
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.memory import CampaignMemory, learned_in, remembering
from harness.devtools.known_bugs.releases.catalogue import Bug
from harness.devtools.known_bugs.rows import SEEDS_PER_TRIAL, Row
from harness.devtools.known_bugs.state import Smallest, Trial
from harness.errors import UserError
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.shrinking.clock import ShrinkClock
from harness.failures.reproducing.shrinking.runs import ShrinkRuns
from harness.failures.reproducing.shrinking.shrinker import BUDGET as VIRTUAL_BUDGET
from harness.failures.reproducing.shrinking.shrinker import Shrinker
from harness.failures.reproducing.shrinking.tactics import BlackBoxTactics
from harness.record.own_commit import own_version
from harness.record.results import Results, Violation, read_results, times_ns
from harness.runs.execute import execute
from harness.runs.system_plan import DEFAULT_STRATEGY, plan_for
from harness.stored.plans import load_plan
from harness.systems.loading.find import load, must_have_packages, named
from harness.text.plurals import count
from nemesis.faults.verify import count_faults

REAL_TIME_RUNS = 10
"""The maximum number of runs in a real-time trial of a bug.

Only one in three generated runs can lose the files of a node's first start, which several bugs need, so a trial must
have room for more than one such run.
"""
BUDGET = 40
BUDGET_S = 2400
"""The limits of a shrink in real time: runs, and seconds of load."""
TRIES = 3
"""How often a shrink in real time runs each candidate plan."""
VIRTUAL_S = 120
REPLAYS = 20
"""The time limit of a shrink in virtual time, and how often its result is replayed."""
DEFAULT_DURATION_S = 30
VERSION_TIMEOUT_S = 120
"""The timeout of a version query. On a busy machine `npm list` needs a minute."""


class OutOfTime(Exception):
    """The deadline (``--for``) passed before a trial or a shrink was complete."""


def installed_version(row: Row) -> str:
    """The version of the program or Python package. Raises UserError if no affected version is installed."""
    version = _version(row)
    if row.versions and not re.fullmatch(row.versions, version):
        raise UserError(f"{row.system} {version} is not affected; the row needs a version that matches {row.versions}")
    return version


def _version(row: Row) -> str:
    system = load(named(row.system))
    must_have_packages(system)
    if not system.version_command:
        return importlib.metadata.version(system.packages[0]) if system.packages else ""
    command = system.version_command
    version = None
    if shutil.which(command[0]):
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=VERSION_TIMEOUT_S)
        version = re.search(r"\d+(?:\.\d+)+", done.stdout + done.stderr)
    if version is None:
        raise UserError(f"{system.name} is not installed: {system.missing}")
    return version[0]


def run_trial(row: Row, seed: int, version: str, store: Path, deadline: float = math.inf) -> tuple[Trial, Path]:
    """Run trial number ``seed``. Returns its result and the directory of its last run, which is below ``store``.

    Raises OutOfTime instead of starting a run after ``deadline``, a value of ``time.monotonic()``.
    """
    if not row.try_defaults:
        return search(row, seed, version, store, deadline)
    first, run = search(row.with_defaults(), seed, version, store, deadline)
    if first.found_s is not None:
        return replace(first, command=row.command), run
    shutil.rmtree(run)
    second, run = search(row, seed, version, store, deadline)
    return replace(second, defaults_missed_s=first.cpu_s), run


def search(
    row: Row,
    number: int,
    version: str,
    store: Path,
    deadline: float = math.inf,
    counts: Callable[[Path], bool] = lambda run: True,
) -> tuple[Trial, Path]:
    """Run plans until one reproduces the row, or until the row's budget is used up. ``counts`` may reject a failure."""
    seeds = _seeds_of_trial(row, number)
    began_s = _processor_s()
    backend_s = 0.0
    load_s = 0.0
    memory = CampaignMemory()
    for runs, seed in enumerate(seeds, 1):
        check_deadline(deadline)
        with remembering(memory.packed()):
            done = execute(plan_for(row.asked(seed)), store, backend=_backend(row), adaptive=True, report=False)
        memory.add(learned_in(done.directory, has_passed=not done.results.violations), seed)
        results = done.results
        if results.interrupted:
            raise KeyboardInterrupt
        load_s += (results.healed_ns or results.duration_ns) / 1e9
        backend_s += results.environment.get("processor_s", 0.0)
        cpu_s = backend_s + _processor_s() - began_s  # counted as in a campaign
        first = min(
            found(row, results, done.directory), key=lambda violation: seen_ns(results, violation), default=None
        )
        if first and not counts(done.directory):
            first = None
        alarm = row.kind == "control" and results.verdict == "FAIL"
        budget_spent = runs == len(seeds) or (row.in_virtual_time and cpu_s >= row.search_s)
        if first or alarm or budget_spent:
            break
        shutil.rmtree(done.directory)
    trial = Trial(row.id, row.command, version, number, results.verdict, round(load_s, 1))
    trial = replace(trial, strategy=DEFAULT_STRATEGY, measured_by=own_version(), runs=runs, cpu_s=round(cpu_s, 1))
    if first is not None:
        found_s = round(seen_ns(results, first) / 1e9, 1)
        trial = replace(trial, found_s=found_s, rule=first.rule, sentence=first.sentence)
    elif results.verdict != "PASS":
        trial = replace(trial, sentence=results.sentence)
    return trial, done.directory


def _seeds_of_trial(row: Row, number: int) -> range:
    """Trials count from 1, and share no seeds."""
    if row.in_virtual_time:
        size = SEEDS_PER_TRIAL
        first_seed = number * size
    else:
        size = 1 if row.kind == "control" else REAL_TIME_RUNS
        first_seed = (number - 1) * size + 1
    return range(first_seed, first_seed + size)


def _processor_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def check_deadline(deadline: float) -> None:
    if time.monotonic() >= deadline:
        raise OutOfTime


def _backend(row: Row) -> str:
    return "virtual" if row.in_virtual_time else "boxes"


def found(row: Row | Bug, results: Results, run: Path) -> list[Violation]:
    """The violations that are this row's failure, and not another bug of the same system."""
    outputs = (path.read_text("utf-8", "replace") for path in (run / "logs").glob("n*.log"))
    if row.logged and not any(re.search(row.logged, output) for output in outputs):
        return []
    return [
        violation
        for check in results.checks
        for violation in check.violations
        if (check.name in row.shows or violation.rule in row.shows) and re.search(row.sentence, violation.sentence)
    ]


def seen_ns(results: Results, violation: Violation) -> int:
    """When the last operation of the counterexample ended, relative to the start of the run."""
    spans = (times_ns(operation, results.started_ns) for operation in violation.operations)
    return max((end_ns for _, end_ns in spans if end_ns), default=violation.time_ns)


def find_smallest(
    row: Row, seed: int, run: Path | None, progress: Callable[[str], None], deadline: float = math.inf
) -> Smallest | None:
    """Shrink ``run``, or else repeat trial ``seed`` and shrink its last run.

    Returns None if that does not reproduce the row.

    Raises OutOfTime if ``deadline`` cuts the shrink short.
    """
    check_deadline(deadline)
    with tempfile.TemporaryDirectory(prefix="torture-smallest-") as folder:
        if run is None:
            _, run = run_trial(row, seed, version="", store=Path(folder), deadline=deadline)
        runner = RecordedRunner(_backend(row), partial(found, row))
        recorded = runner.read(read_results(run), run)
        if not recorded.rule:
            return None
        tactics = BlackBoxTactics(deterministic=runner.deterministic, tries=TRIES)
        if row.in_virtual_time:
            tactics.final_runs = REPLAYS
            max_runs = VIRTUAL_BUDGET
            limit_s: float = VIRTUAL_S
        else:
            run_s = row.duration_s or DEFAULT_DURATION_S
            max_runs = max(1, min(BUDGET, BUDGET_S // run_s))
            limit_s = math.inf
        runs = ShrinkRuns(runner, tactics, clock=ShrinkClock(min(limit_s, deadline - time.monotonic())))
        shrinker = Shrinker(
            load_plan(run / "plan.json"),
            max_runs,
            lambda plan, runs: progress(
                f"shrunk to {count(count_faults(plan.faults), 'fault')} in {count(runs, 'run')}"
            ),
            runs=runs,
        )
        result = shrinker.shrink(recorded)
    if result.stopped:
        check_deadline(deadline)
    if result.rule is None:
        return None
    return Smallest(
        row.id,
        row.command,
        result.rule,
        result.sentence,
        faults=result.sentences,
        last_cut=result.plan.final_power_cut,
        shown=result.shown,
        of=result.share_runs,
        minimal=result.minimal,
    )
