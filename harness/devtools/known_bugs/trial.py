"""One trial of a row: runs with the default strategy, checked like any other, and the search for the smallest plan."""

from __future__ import annotations

import importlib.metadata
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.devtools.known_bugs.rows import SEEDS_PER_TRIAL, Row
from harness.devtools.known_bugs.state import Smallest, Trial
from harness.errors import UserError
from harness.record.results import Results, Violation, read_results, times_ns
from harness.runs.execute import execute
from harness.runs.system_plan import DEFAULT_STRATEGY, plan_for
from harness.search.blackbox_tactics import BlackBoxTactics
from harness.search.memory import CampaignMemory, learned_in, remembering
from harness.search.recorded_runner import RecordedRunner
from harness.search.shrink import BUDGET as VIRTUAL_BUDGET
from harness.search.shrink import Shrinker
from harness.systems.find import load, must_have_packages, named
from nemesis.plan import load_plan

BUDGET = 40
"""The most runs for a shrink."""
BUDGET_S = 2400
"""The most seconds of load for a shrink, which limits rows that need long runs."""
TRIES = 3
VIRTUAL_S, REPLAYS = 120, 20
"""In virtual time: the limit of a shrink on one core, and how often its result is replayed."""
USUAL_S = 30
ASK_S = 120
"""The timeout of a version query. On a busy machine `npm list` needs a minute."""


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
    said = _said(system.version_command)
    if said is None:
        raise UserError(f"{system.name} is not installed: {system.missing}")
    return said


def _said(command: Sequence[str]) -> str | None:
    """The first version number that it prints; None if it cannot."""
    if shutil.which(command[0]) is None:
        return None
    said = subprocess.run(command, capture_output=True, text=True, check=False, timeout=ASK_S)
    found = re.search(r"\d+(?:\.\d+)+", said.stdout + said.stderr)
    return found[0] if found else None


def run_trial(row: Row, seed: int, version: str, store: Path) -> tuple[Trial, Path]:
    """One run, or a search in virtual time until the row shows or its budget is used up. Also returns the directory of the
    last run, below ``store``. ``seed`` numbers the trial."""
    began_s, backend_s, load_s = time.process_time(), 0.0, 0.0
    memory = CampaignMemory()
    for runs, run_seed in enumerate(_seeds(row, seed), 1):
        with remembering(memory.packed()):
            done = execute(plan_for(row.asked(run_seed)), store, backend=_backend(row), adaptive=True, report=False)
        memory.add(learned_in(done.directory), run_seed)
        results = done.results
        if results.interrupted:
            raise KeyboardInterrupt
        load_s += (results.healed_ns or results.duration_ns) / 1e9
        backend_s += results.environment.get("processor_s", 0.0)
        cpu_s = backend_s + time.process_time() - began_s
        first = min(found(row, results, done.directory), key=lambda one: seen_ns(results, one), default=None)
        alarm = row.kind == "control" and results.verdict == "FAIL"
        if first or alarm or runs == SEEDS_PER_TRIAL or cpu_s >= row.search_s:
            break
        shutil.rmtree(done.directory)
    trial = Trial(
        row.id, row.command, version, seed, results.verdict, round(load_s, 1), strategy=DEFAULT_STRATEGY, runs=runs
    )
    if row.search_s:
        trial = replace(trial, cpu_s=round(cpu_s, 1))
    if first is not None:
        trial = replace(
            trial, found_s=round(seen_ns(results, first) / 1e9, 1), rule=first.rule, sentence=first.sentence
        )
    elif results.verdict != "PASS":
        trial = replace(trial, sentence=results.sentence)
    return trial, done.directory


def _seeds(row: Row, trial: int) -> range:
    return range(trial * SEEDS_PER_TRIAL, (trial + 1) * SEEDS_PER_TRIAL) if row.search_s else range(trial, trial + 1)


def _backend(row: Row) -> str:
    return "virtual" if row.search_s else "boxes"


def found(row: Row, results: Results, run: Path) -> list[Violation]:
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
    """When the last operation of the proof ended, since the start of the run."""
    return max(
        (end_ns for one in violation.operations if (end_ns := times_ns(one, results.started_ns)[1])),
        default=violation.time_ns,
    )


def find_smallest(row: Row, seed: int, run: Path | None, progress: Callable[[str], None]) -> Smallest | None:
    """``run``: the directory of a run that shows the row; without it, that trial is repeated. None: no run shows it."""
    with tempfile.TemporaryDirectory(prefix="torture-smallest-") as folder:
        run = run or run_trial(row, seed, "", Path(folder))[1]
        runner = RecordedRunner(_backend(row), partial(found, row))
        recorded = runner.read(read_results(run), run)
        if not recorded.rule:
            return None
        tactics = BlackBoxTactics(deterministic=runner.deterministic, tries=TRIES)
        if row.search_s:
            tactics.final_runs = REPLAYS
        shrinker = Shrinker(
            load_plan(run / "plan.json"),
            VIRTUAL_BUDGET if row.search_s else max(1, min(BUDGET, BUDGET_S // (row.duration_s or USUAL_S))),
            lambda plan, runs: progress(f"{runs} runs: {len(plan.faults)} faults are enough"),
            runner=runner,
            tactics=tactics,
            seconds=VIRTUAL_S if row.search_s else None,
        )
        result = shrinker.shrink(recorded)
    if result.rule is None:
        return None
    return Smallest(
        row.id,
        row.command,
        result.rule,
        result.sentence,
        result.sentences,
        result.plan.final_power_cut,
        result.shown,
        result.share_runs,
        result.minimal,
    )
