"""Runs the commits of the built-in Paxos for `torture bisect`. As in the gate, each has its own simulator."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.api.listener import Listener
from harness.api.retest_subject import subject_of
from harness.errors import UserError
from harness.failures.reproducing.runner import runner_for
from harness.paxos.gate import scenarios
from harness.paxos.gate.figures import figures_from
from harness.paxos.gate.revision import CannotRun, Revision, add_counters, add_meters
from harness.paxos.meters.requests import Check, Checked, Failed
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.bisecting.bisection import Target
from harness.regression.bisecting.journal import Trial
from harness.regression.bisecting.metrics import Metric, find_metric
from harness.regression.bisecting.search import Untestable
from harness.regression.bisecting.systems import without_faults
from harness.regression.builds import BuildFailed, PrivateTree
from harness.regression.gate import PLANS
from harness.regression.repository import Commit, Repository
from harness.runs.plan_file import without_defaults
from nemesis.plan import Plan, decode_plan
from nemesis.plan.reproducer import Reproducer, Symptom

MAX_RUNS = 5000
RunTrial = Callable[[Revision, int], Trial]


def finding_target(file: Path, measured: Reproducer, build: str | None, jobs: int) -> Target:
    plan = subject_of(file, None, None, None, Listener()).plan
    return _target(measured, partial(_run_variation, plan), file.read_bytes(), build, jobs)


def slowdown_target(words: str, build: str | None, jobs: int) -> Target:
    metric = find_metric(words, scenarios.SIMULATED_COSTS, [scenario.name for scenario in scenarios.SIMULATED])
    run = _measure_cost if metric.scenario else _measure_under_faults
    return _target(metric, partial(run, metric), metric, build, jobs)


def _target(wanted: Reproducer | Metric, run: RunTrial, identity: object, build: str | None, jobs: int) -> Target:
    repository = _repository()
    counts_work = isinstance(wanted, Metric) and bool(wanted.scenario)
    open_subject = partial(PaxosSubject, repository, build, run, counts_work, jobs)
    return Target(repository, wanted, open_subject, (identity, build), MAX_RUNS)


def _repository() -> Repository:
    """The clone of this project that the user is in, or else the one that is running."""
    for directory in (Path.cwd(), PACKAGE_ROOT):
        repository = Repository.around(directory)
        if repository is not None and (repository.top / "paxos_impl").is_dir():
            return repository
    raise UserError("bisecting the built-in Paxos needs a git clone of this project; for your own system, add --system")


class PaxosSubject(AbstractContextManager["PaxosSubject"]):
    def __init__(
        self, repository: Repository, build: str | None, run: RunTrial, counts_work: bool, jobs: int, logs: Path
    ) -> None:
        self.batch = jobs
        self._tree = PrivateTree(repository, build)
        self._run = run
        self._counts_work = counts_work
        self._logs = logs
        self._threads = ThreadPoolExecutor(jobs)
        self._revision = Revision(self._tree.place.tree)

    def __exit__(self, *_: object) -> None:
        with self._tree, self._threads:
            self._revision.close()

    def build(self, commit: Commit) -> None:
        self._revision.close()
        tree = self._tree.place.tree
        try:
            self._tree.build(commit, self._logs / f"build-{commit.short}.log")
        except BuildFailed as failure:
            raise Untestable(str(failure)) from failure
        add_meters(tree)
        if self._counts_work:
            # A file that no longer compiles must not keep the code of the previous commit.
            for compiled in (tree / "paxos_impl").rglob("*.pyc"):
                compiled.unlink()
            add_counters(tree)
        self._revision = Revision(tree)

    def run(self, numbers: Sequence[int]) -> list[Trial]:
        try:
            return list(self._threads.map(partial(self._run, self._revision), numbers))
        except CannotRun as error:
            raise Untestable(f"it cannot be run: {error}") from error


def _run_variation(stored: Plan, revision: Revision, number: int) -> Trial:
    plan = runner_for("simulator").tactics().variation(stored, number) if number else stored
    outcome = _check(revision, plan)
    if isinstance(outcome, Failed) and outcome.rule == "harness/error":
        return Trial(obstacle=f"its runs end in an error: {outcome.sentence}")
    if not outcome.rule:
        return Trial()
    return Trial(_symptoms(outcome), outcome.sentence, _symptoms(_check(revision, without_faults(plan))))


def _check(revision: Revision, plan: Plan) -> Checked | Failed:
    """Defaults are left out: an older revision would refuse the fields that it lacks, and has its own timeouts."""
    fields = without_defaults(msgspec.to_builtins(replace(plan, reproducer=None)), msgspec.to_builtins(Plan()))
    outcome: Checked | Failed = revision.ask(Check(plan=msgspec.json.encode(fields))).value
    return outcome


def _symptoms(outcome: Checked | Failed) -> tuple[Symptom, ...]:
    return (Symptom(outcome.rule, outcome.rule),) if outcome.rule else ()


def _measure_cost(metric: Metric, revision: Revision, number: int) -> Trial:
    scenario = next(one for one in scenarios.SIMULATED if one.name == metric.scenario)
    sample = revision.ask(scenario.request(seed=number + 1)).value
    if isinstance(sample, Failed):
        return Trial(obstacle=f"its runs fail: {sample.sentence}")
    if metric.name not in sample:
        return Trial(obstacle="it lacks the metric")
    return Trial(value=sum(sample[metric.name].values()))


def _measure_under_faults(metric: Metric, revision: Revision, number: int) -> Trial:
    plan = PLANS.read_bytes().splitlines()[number]
    outcome = revision.ask(Check(plan=plan, observe=True)).value
    if outcome.rule:
        return Trial(obstacle=f"its runs fail: {outcome.sentence}")
    value = metric.of_figures(figures_from(decode_plan(plan), outcome.observed))
    return Trial(obstacle="it lacks the metric") if value is None else Trial(value=value)
