"""Measures two versions of the code for `torture compare`.

``harness.regression.decision`` decides whether one is worse.

* Each revision runs in its own checkout, through its own command line (``revisions.py``). In virtual time both run the
  current stored plans with the same salts. In real time, fault-free runs alternate base, head, head, base, so that
  drift affects both.
* Earlier recordings can be compared too: two baselines, or two sets of runs. Those runs did not alternate, so their
  times are weaker evidence, and a single run on each side is always inconclusive.
* A real-time run that breaks a rule is a violation, and is not retried.
"""

import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.devtools.revisions import WORKING_TREE, Answer, Revision, ask, checked_out
from harness.errors import HarnessFault, UserError
from harness.record import state_file
from harness.record.figures import WallFigures
from harness.record.results import Results, read_results
from harness.record.store import LATEST, new_run_directory
from harness.regression.decision import compare_virtual, compare_wall
from harness.regression.gate import PLANS, SALTS, Baseline, read_baseline, read_plans
from harness.regression.result import Broken, Comparison, GateResult
from harness.runs.checking import move_run
from harness.text.times import span
from nemesis.plan import SECOND, Disk, Plan, Workload, encode_plan
from nemesis.strategies.torture import TIMING

PAIRS = 32
"""Identical runs on two cores vary by about 12 %. This many pairs detect a 20 % slowdown (`--calibrate`)."""
RUN_NS = SECOND
RUN_TIMEOUT_S = 120.0
VIRTUAL_TIMEOUT_S = 1800.0
Say = Callable[[str], None]


def wall_plan(duration_ns: int = RUN_NS) -> Plan:
    """The timed load: closed-loop writes without faults, with logs in memory so that the disk does not matter."""
    return Plan(
        name="compare",
        duration_ns=duration_ns,
        settle_ns=SECOND,
        final_power_cut=False,
        timing=TIMING,
        workload=Workload(clients=16, rate=0.0, keys=64, mix={"write": 1.0}, value_bytes=100),
        disk=Disk(kind="memory"),
    )


def compare_revisions(
    base: str,
    head: str,
    repository: Path,
    *,
    pairs: int = PAIRS,
    duration_ns: int = RUN_NS,
    plans: Path = PLANS,
    salts: int = SALTS,
    virtual: bool = True,
    wall: bool = True,
    hard_wall: bool = False,
    jobs: int = 1,
    say: Say = lambda text: None,
    store: Path | None = None,
) -> GateResult:
    """Run the revisions ``base`` and ``head`` and compare them. Raises UserError if either cannot be run.

    A real run that breaks a rule is kept in ``store``, since its plan may not fail again.
    """
    with (
        checked_out(base, repository) as before,
        checked_out(head, repository) as after,
        tempfile.TemporaryDirectory(prefix="torture-compare-") as scratch,
    ):
        comparer = _Comparer(before, after, Path(scratch), say, store)
        try:
            if virtual:
                comparer.in_virtual_time(plans, salts, jobs)
            if wall and not comparer.result.broken:
                comparer.in_real_time(pairs, duration_ns, hard_wall)
        except KeyboardInterrupt:
            return replace(comparer.result, interrupted=True)
    return comparer.result


class _Comparer:
    """Runs two revisions, and collects the findings in ``result``."""

    def __init__(self, base: Revision, head: Revision, scratch: Path, say: Say, store: Path | None) -> None:
        self._store = store
        self._base = base
        self._head = head
        self._scratch = scratch
        self._say = say
        self._virtual_runs = 0
        self._comparisons: list[Comparison] = []
        self._broken: list[Broken] = []
        self._unknown: list[str] = []

    @property
    def result(self) -> GateResult:
        return GateResult(
            base=f"{self._base.name} ({self._base.commit})",
            head=f"{self._head.name} ({self._head.commit})",
            schedules=self._virtual_runs,
            broken=tuple(self._broken),
            comparisons=tuple(self._comparisons),
            unknown=tuple(self._unknown),
        )

    def in_virtual_time(self, plans: Path, salts: int, jobs: int) -> None:
        measured: list[Baseline] = []
        for number, revision in enumerate((self._base, self._head)):
            self._say(f"{revision.name}: virtual time")
            target = self._scratch / f"{number}.json"
            files = ["--plans", str(plans.resolve()), "--baseline", str(target)]
            arguments = ["gate", "--write-baseline", *files, "--salts", str(salts), "--jobs", str(jobs)]
            answer = ask(revision, arguments, VIRTUAL_TIMEOUT_S)
            if answer.exit_code == 0:
                measured.append(read_baseline(target))
            elif answer.exit_code == 1 and revision is self._head:
                self._broken.extend(msgspec.convert(answer.told["broken"], tuple[Broken, ...]))
            else:
                self._unknown.append(f"{revision.name} could not measure the plans: {_error_of(answer)}")
        if len(measured) == 2:
            base, head = measured
            self._comparisons.append(compare_virtual(base.figures, head.figures))
        self._virtual_runs = len(read_plans(plans)) * salts

    def in_real_time(self, pairs: int, duration_ns: int, hard: bool) -> None:
        base = self._base
        head = self._head
        plan = self._scratch / "plan.json"
        figures: dict[Revision, list[WallFigures]] = {base: [], head: []}
        plan.write_bytes(encode_plan(wall_plan(duration_ns)))
        for number in range(1, pairs + 1):
            order = (base, head) if number % 2 else (head, base)
            self._say(f"pair {number} of {pairs}: {order[0].name}, {order[1].name}")
            for revision in order:
                outcome = real_run(revision, plan, self._scratch)
                if isinstance(outcome, Broken):
                    outcome = self._with_kept_run(outcome)
                if isinstance(outcome, WallFigures):
                    figures[revision].append(outcome)
                elif revision is head and isinstance(outcome, Broken):
                    self._broken.append(outcome)
                    return
                else:
                    self._unknown.append(f"a real run of {revision.name} failed: {_describe(outcome)}")
                    return
        self._comparisons.append(compare_wall(figures[base], figures[head], hard=hard))

    def _with_kept_run(self, broken: Broken) -> Broken:
        record = self._scratch / "store" / LATEST
        if self._store is None or not record.is_dir():
            return broken
        directory = new_run_directory(self._store, "failed", 0)
        directory.rmdir()
        move_run(record.resolve(), directory)
        return replace(broken, run_directory=str(directory))


def real_run(revision: Revision, plan: Path, store: Path) -> WallFigures | Broken | str:
    """Run the plan in real time. Returns its figures, or the rule that it broke, or an error message."""
    answer = ask(revision, ["run", "--plan", str(plan), "--store", str(store / "store")], RUN_TIMEOUT_S)
    if answer.exit_code == 0:
        return figures_of(answer.told["metrics"])
    if answer.exit_code == 130:
        raise KeyboardInterrupt
    if answer.exit_code == 1 and answer.told.get("violations"):
        first = answer.told["violations"][0]
        return Broken(f"a real run of {revision.name}", first["rule"], first["sentence"])
    return _error_of(answer)


def _error_of(answer: Answer) -> str:
    lines = answer.errors.strip().splitlines()
    return str(answer.told.get("sentence") or (lines[-1] if lines else "it printed nothing"))


def _describe(failure: Broken | str) -> str:
    if isinstance(failure, str):
        return failure
    where = f" (see {failure.run_directory})" if failure.run_directory else ""
    return f"{failure.rule}: {failure.sentence}{where}"


def figures_of(metrics: dict[str, Any]) -> WallFigures:
    """Raises KeyError if no operation succeeded."""
    latency = metrics["latency_ns"]["ok"]
    return WallFigures(metrics["throughput_per_s"], latency["p50"], latency["p99"])


# -- earlier recordings -----------------------------------------------------------------------------------------------


def recorded(path: Path) -> Baseline | list[Results] | None:
    """Read the baseline at ``path``, or the runs up to two levels below it. Returns None if it is not a recording."""
    if path.name == "results.json":
        path = path.parent
    if path.is_file():
        return read_baseline(path)
    if not path.is_dir() or str(path) == WORKING_TREE:
        return None
    if (path / "results.json").is_file():
        return [read_results(path)]
    files = [*path.glob("*/results.json"), *path.glob("*/*/results.json")]
    runs = [read_results(file.parent) for file in files if not file.parent.is_symlink()]
    return sorted(runs, key=lambda run: run.started_ns) or None


def compare_recorded(
    base_name: str, base: Baseline | list[Results], head_name: str, head: Baseline | list[Results], *, hard_wall: bool
) -> GateResult:
    """Compare two baselines, or two sets of runs. Raises UserError if the sides differ in kind or in plans."""
    if isinstance(base, Baseline) and isinstance(head, Baseline):
        if base.plans_hash != head.plans_hash or len(base.figures) != len(head.figures):
            raise UserError(
                f"{base_name} and {head_name} were measured with different plans; measure both with the same plans"
            )
        schedules = len(head.figures) * head.salts
        return GateResult(
            base_name, head_name, schedules, broken=(), comparisons=(compare_virtual(base.figures, head.figures),)
        )
    if isinstance(base, Baseline) or isinstance(head, Baseline):
        raise UserError("a baseline cannot be compared with runs; give two baselines or two sets of runs")
    broken = tuple(
        Broken(f"run {run.seed} of {head_name}", violation.rule, violation.sentence)
        for run in head
        for check in run.checks
        for violation in check.violations[:1]
    )
    before = _wall_figures(base_name, base)
    after = _wall_figures(head_name, head)
    both = min(len(before), len(after))
    compared = compare_wall(before[:both], after[:both], hard=hard_wall)
    notes = [
        "these runs were recorded earlier and not interleaved, so changes in machine load may account for part of the "
        "difference"
    ]
    if len(before) != len(after):
        notes.append(f"base has {len(before)} runs and head has {len(after)}: only the first {both} of each are paired")
    return GateResult(
        base_name, head_name, schedules=0, broken=broken, comparisons=(replace(compared, notes=tuple(notes)),)
    )


def _wall_figures(name: str, runs: Sequence[Results]) -> list[WallFigures]:
    try:
        return [figures_of(run.metrics) for run in runs]
    except KeyError:
        raise UserError(f"no operation succeeded in one of the runs of {name}; leave that run out") from None


# -- calibration runs -------------------------------------------------------------------------------------------------


def repeated_runs(
    repository: Path, count: int, duration_ns: int, say: Say, kept: Path | None = None
) -> list[WallFigures]:
    """Make ``count`` real-time runs of the working tree, resuming from the file ``kept``.

    Raises HarnessFault if one fails.
    """
    runs = [] if kept is None else read_runs(kept)
    with (
        checked_out(WORKING_TREE, repository) as revision,
        tempfile.TemporaryDirectory(prefix="torture-runs-") as scratch,
    ):
        plan = Path(scratch) / "plan.json"
        plan.write_bytes(encode_plan(wall_plan(duration_ns)))
        while len(runs) < count:
            run = real_run(revision, plan, Path(scratch))
            if not isinstance(run, WallFigures):
                raise HarnessFault(
                    f"calibration needs passing runs, but run {len(runs) + 1} of {count} did not pass: {_describe(run)}"
                )
            runs.append(run)
            if kept is not None:
                state_file.append(kept, run)
            say(f"run {len(runs)} of {count}: {run.throughput_per_s:,.0f} op/s, p99 {span(run.p99_ns)}")
    return runs[:count]


def read_runs(kept: Path) -> list[WallFigures]:
    return state_file.read(kept, WallFigures, "a calibration run")
