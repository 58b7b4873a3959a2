"""One trial of a row: a run with the default strategy, judged like any other; and the search for the smallest plan."""

from __future__ import annotations

import importlib.metadata
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from harness.errors import UserError
from harness.known_bugs.rows import Row
from harness.known_bugs.state import Smallest, Trial
from harness.record.results import Results, Violation, times_ns
from harness.runs.execute import execute
from harness.runs.system_plan import plan_for
from harness.search.shrink_by_trying import TryingShrinker
from harness.systems.find import load, must_have_packages, named
from nemesis.plan import load_plan

BUDGET = 40
"""Most runs to find a smallest plan."""
BUDGET_S = 2400
"""Most load of all these runs: of a row that shows only after minutes there are fewer."""
TRIES = 3
ASK_S = 120
"""Longest that a program may take to tell its version: on a busy machine `npm list` needs a minute."""


def installed_version(row: Row) -> str:
    """Of the program, or of the Python package if the system is one. Raises UserError if it is not installed."""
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
    """Also returns the directory of the run, below ``store``."""
    outcome = execute(plan_for(row.asked(seed)), store, adaptive=True, report=False)
    results = outcome.results
    if results.interrupted:
        raise KeyboardInterrupt
    load_s = (results.healed_ns or results.duration_ns) / 1e9
    first = min(found(row, results, outcome.directory), key=lambda one: seen_ns(results, one), default=None)
    told = {} if first is None else {"rule": first.rule, "sentence": first.sentence}
    if first is None and results.verdict != "PASS":
        told = {"sentence": results.sentence}
    found_s = None if first is None else round(seen_ns(results, first) / 1e9, 1)
    trial = Trial(row.id, row.command, version, seed, results.verdict, round(load_s, 1), found_s, **told)
    return trial, outcome.directory


def found(row: Row, results: Results, run: Path) -> list[Violation]:
    """The violations of a run that are what the row is about."""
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
    """When the last operation had ended that proves it, since the run began."""
    return max(
        (end_ns for one in violation.operations if (end_ns := times_ns(one, results.started_ns)[1])),
        default=violation.time_ns,
    )


def find_smallest(row: Row, seed: int, run: Path | None, progress: Callable[[str], None]) -> Smallest | None:
    """``run``: the directory of a run that shows it; without it the plan of that seed is run again. None: no run shows it."""
    with tempfile.TemporaryDirectory(prefix="torture-smallest-") as folder:
        plan = plan_for(row.asked(seed)) if run is None else load_plan(run / "plan.json")
        budget = max(1, min(BUDGET, BUDGET_S // row.duration_s))
        shrinker = TryingShrinker(plan, budget, Path(folder) / "run", progress, tries=TRIES, wanted=partial(found, row))
        result = shrinker.shrink(run)
    if not result.kind:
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
