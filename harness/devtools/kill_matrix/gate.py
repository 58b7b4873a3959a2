"""The mutation check: every recorded bug must be killed again, within a multiple of the schedules that it took before.

The number of schedules to a kill varies widely, so the multiple is large. The unmodified code and the equivalent mutants
must survive.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.devtools.kill_matrix.record import Recorded
from harness.paxos.mutation.matrix import run_tasks
from harness.paxos.mutation.state import Progress
from harness.paxos.mutation.summary import MatrixRow
from harness.paxos.mutation.trial import Task, is_equivalent
from paxos_impl.mutants.registry import all_mutants, find
from paxos_impl.mutants.waiting import PAIRS

GATE_FACTOR = 13
"""The budget in expected schedules to a kill. These are roughly geometric, so a bug survives with probability e^-13."""
GATE_PRIOR = 20
"""The schedules of an imaginary extra trial, in case the few recorded ones were all lucky."""
GATE_BASE = 1000
"""Keeps the seeds apart from those of the recorded matrix."""


class GateResult(msgspec.Struct, frozen=True):
    """``failures`` and ``unknown``: one sentence each."""

    checked: int
    failures: tuple[str, ...]
    unknown: tuple[str, ...]
    deep: tuple[str, ...]
    """Mutants left to the nightly run."""

    @property
    def exit_code(self) -> int:
        """0: all as recorded. 1: a survivor, or a kill of clean code or of an equivalent mutant. 3: cannot tell."""
        if self.failures:
            return 1
        return 3 if self.unknown else 0


def _expected(row: MatrixRow) -> float:
    """Schedules to a kill, as if another trial had needed ``GATE_PRIOR``."""
    return (row.schedules_mean * row.killed + GATE_PRIOR) / (row.killed + 1)


def gate(
    recorded: Recorded,
    *,
    ids: Iterable[str] | None = None,
    factor: int = GATE_FACTOR,
    deepest: float | None = 20.0,
    harmless_schedules: int = 10,
    clean_schedules: int = 100,
    jobs: int = 1,
    state: Path | None = None,
    progress: Progress | None = None,
) -> GateResult:
    """Kill every mutant again with new seeds, each within ``factor`` times its expected schedules.

    Mutants whose recorded mean exceeds ``deepest`` are left to the nightly run; None runs them all.
    """
    rows = {row.mutant: row for row in recorded.rows if row.strategy == "portfolio" and row.killed}
    names = list(ids) if ids is not None else [*all_mutants(), *(pair.ids for pair in PAIRS)]
    tasks = [Task("", "portfolio", GATE_BASE, clean_schedules)]
    unknown, deep = [], []
    for name in names:
        if is_equivalent(find(name)):
            tasks.append(Task(name, "portfolio", GATE_BASE, harmless_schedules))
        elif name not in rows:
            unknown.append(f"{name} has no recorded kill; measure it with `torture matrix --ids {name}`")
        elif deepest is not None and rows[name].schedules_mean > deepest:
            deep.append(name)
        else:
            tasks.append(Task(name, "portfolio", GATE_BASE, math.ceil(factor * _expected(rows[name]))))
    result = run_tasks(tasks, jobs=jobs, state=state, progress=progress)
    failures = [
        f"survived {factor} times as many runs as it usually takes to detect it: {label}" for label in result.survivors
    ]
    failures += [f"equivalent mutant killed: {label}" for label in result.killed_equivalents]
    failures += [
        f"unmodified code: {rule} with strategy {name}, seed {seed}" for name, seed, rule in result.clean_violations
    ]
    unknown += [f"is not deterministic: {label}" for label in result.unsteady]
    if result.interrupted:
        unknown.append("interrupted before all trials ended")
    return GateResult(len(result.trials), tuple(failures), tuple(unknown), tuple(deep))
