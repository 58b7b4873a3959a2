"""`torture matrix --gate`: every recorded bug must be found again, within a multiple of the runs that it took before.

The number of runs needed to detect ("kill") a bug varies widely, so the multiple is large. The unmodified code and the
equivalent (harmless) mutants must pass.
"""

import math
from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from harness.devtools.kill_matrix.record import Recorded
from harness.paxos.mutation.matrix import run_tasks
from harness.paxos.mutation.state import Progress
from harness.paxos.mutation.summary import MatrixRow
from harness.paxos.mutation.trial import Task, is_equivalent
from paxos_impl.mutants.pairs import PAIRS
from paxos_impl.mutants.registry import all_mutants, find

GATE_FACTOR = 13
"""The budget, as a multiple of the expected number of runs.

That number is roughly geometric, so a miss has chance e^-13.
"""
GATE_PRIOR = 20
"""A prior for the expected number of runs.

One extra trial of this length is averaged in, in case the real ones were lucky.
"""
DEEP_ABOVE_RUNS = 10.0
"""Without --deep, the command skips the bugs that usually take more runs than this."""
GATE_BASE = 1000
"""The trial index from which the gate derives its seeds.

It is chosen so that they differ from those of the recorded matrix.
"""


class GateResult(msgspec.Struct, frozen=True):
    checked: int
    failures: tuple[str, ...]
    unknown: tuple[str, ...]
    """A sentence for each bug that could not be checked."""
    deep: tuple[str, ...]
    """Bugs that take too many runs for CI, and are left to the nightly check."""

    @property
    def exit_code(self) -> int:
        """1 if a bug survived or correct code failed, 3 if a bug could not be checked, otherwise 0."""
        if self.failures:
            return 1
        return 3 if self.unknown else 0


def _expected(row: MatrixRow) -> float:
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
    likely_seeds: Mapping[str, int] | None = None,
) -> GateResult:
    """Kill every mutant again with new seeds, each within ``factor`` times its expected number of runs (schedules).

    Mutants whose recorded mean exceeds ``deepest`` are left to the nightly run; None runs them all.
    ``likely_seeds`` only changes the order of each mutant's seeds.
    """
    rows = {row.mutant: row for row in recorded.rows if row.strategy == "portfolio" and row.killed}
    names = list(ids) if ids is not None else [*all_mutants(), *(pair.ids for pair in PAIRS)]
    tasks = [Task("", "portfolio", GATE_BASE, clean_schedules)]
    unknown = []
    deep = []
    for name in names:
        if is_equivalent(find(name)):
            tasks.append(Task(name, "portfolio", GATE_BASE, harmless_schedules))
        elif name not in rows:
            unknown.append(f"{name} has no recorded kill; measure it with `torture matrix --ids {name}`")
        elif deepest is not None and rows[name].schedules_mean > deepest:
            deep.append(name)
        else:
            budget = math.ceil(factor * _expected(rows[name]))
            likely_seed = likely_seeds.get(name) if likely_seeds else None
            tasks.append(Task(name, "portfolio", GATE_BASE, budget, with_client_view=False, likely_seed=likely_seed))
    result = run_tasks(tasks, jobs=jobs, state=state, progress=progress)
    failures = [
        f"survived {factor} times as many runs as it usually takes to detect it: {label}" for label in result.survivors
    ]
    failures += [f"harmless change reported as a bug: {label}" for label in result.killed_equivalents]
    failures += [
        f"unmodified code: {rule} with strategy {name}, seed {seed}" for name, seed, rule in result.clean_violations
    ]
    unknown += [f"is not deterministic: {label}" for label in result.unsteady]
    if result.interrupted:
        unknown.append("interrupted before all trials ended")
    return GateResult(len(result.trials), tuple(failures), tuple(unknown), tuple(deep))
