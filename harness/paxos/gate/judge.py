"""Judges a change to the built-in Paxos: safety, liveness and cost, against a base that is measured in the same run.

The stages are a search of message orders, a short search with all arms, the quick unit tests, the costs, recovery from
faults, the slow unit tests, and then the search again for the rest of the budget. A stage that the change cannot affect is
left out. The first violation ends the gate at once, and a regression ends it after its stage.
"""

import shutil
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.api.listener import Listener
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.paxos.gate import arms, fixed_runs, scenarios, sources
from harness.paxos.gate.costs import CostStage
from harness.paxos.gate.evidence import keep
from harness.paxos.gate.recovery import RecoveryStage
from harness.paxos.gate.revision import (
    CannotRun,
    Revision,
    add_counters,
    add_meters,
    add_probes,
    borrow_compiled,
    copy_if_present,
    copy_packages,
)
from harness.paxos.gate.search import Search
from harness.paxos.gate.session import WAITING_RUNS_PER_JOB, Moment, Session, Violated
from harness.paxos.gate.sources import Scope
from harness.paxos.meters.requests import Check, Failed, MeasureLibrary
from harness.record.figures import Figures
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.base import NO_HISTORY
from harness.regression.change import Change, find_change
from harness.regression.checkout import check_out
from harness.regression.drift import Drift, Meters, not_compared, without_release
from harness.regression.driver import cost_comparisons, run_stages
from harness.regression.gate import BASELINE, read_baseline
from harness.regression.preconditions import without_base
from harness.regression.repository import Repository
from harness.regression.result import Broken, Comparison, GateResult
from harness.regression.samples import Sample
from harness.regression.seeds import seed_of
from harness.temporary import TemporaryDirectory, remove_leftovers
from reports.wording import count, joined

# Shares of the budget. The first stages and the slow tests are part of the search.
SEARCH_SHARE = 0.5
ORDERS_SHARE = 0.04
FIRST_SEARCH_UNTIL = 0.15
SCREENING_SHARE = 0.12
SLOW_TESTS_SHARE = 0.06
SLOW_LIBRARY_TESTS_SHARE = 0.25
# When each measurement must end, as a share of the budget that was not spent on the search.
COSTS_UNTIL = 0.34
REAL_COSTS_UNTIL = 0.4
RECOVERY_UNTIL = 1 - SEARCH_SHARE
DRIFT_SHARE = 0.1
"""The share that those measurements give up if there is a release to compare with."""
TREES = "lib/python"
"""Virtual time lets a program read compiled modules, which hold the probes, only below a folder of this name."""


class Options(msgspec.Struct, frozen=True):
    store: Path
    budget_s: float
    jobs: int
    base: str | None = None
    head: str | None = None
    """A commit to judge, in place of the working tree."""
    accepted: tuple[str, ...] = ()
    seed: int | None = None
    """By default, it is derived from the change."""


def judge(options: Options, listener: Listener, root: Path = PACKAGE_ROOT) -> GateResult:
    """Judge the project in ``root``. Raises UserError if a commit that the options name does not exist."""
    began = Moment.now()
    repository = Repository.around(root)
    if repository is not None and repository.top != root.resolve():
        repository = None  # the project is installed inside another repository
    if repository is None and (options.base or options.head):
        raise UserError(f"--base and --head need a git clone of this project, but {_why_no_clone(root)}")
    change = find_change(repository, sources.matters, options.base, options.head) if repository else None
    if change is not None and change.base is None and change.why != NO_HISTORY:
        return without_base(change)
    changed = sources.changed_code(repository, change) if repository and change else {}
    result = _without_runs(change, options, root)
    if change is not None and change.base is not None and not changed:
        return replace(result, unaffected=True)
    seed = options.seed
    if seed is None:
        seed = seed_of(repository, change, changed) if repository and change else 0
    result = replace(result, seed=seed)

    with TemporaryDirectory() as scratch:
        scratch = scratch.resolve()
        listener.busy("checking out")
        scope = _prepare_trees(scratch / TREES, root, repository, change, changed)
        code = root if change is None or change.in_working_tree else scratch / TREES / "head"
        with _session(scratch, len(scope.lines), options, listener, began, seed) as session:
            result = _Gate(session, scope, result).run(code, options.store)
    remove_leftovers()  # of real processes that were killed
    return result


def _why_no_clone(root: Path) -> str:
    refusal = Repository.why_none(root) if (root / ".git").exists() else ""
    return refusal or f"{root} is not a git clone"


def _without_runs(change: Change | None, options: Options, root: Path) -> GateResult:
    result = GateResult("", "this code", 0, (), (), accepted=options.accepted)
    if change is None:
        return _against_baseline(result, _why_no_clone(root))
    head = "the working tree" if change.edited else change.head.short
    result = replace(result, head=head, change=change, accepted=(*options.accepted, *change.accepted))
    if change.base is None:
        return _against_baseline(result, change.why)
    return replace(result, base=change.base.short, compared=f"{head} with {change.base.short}, {change.why}")


def _against_baseline(result: GateResult, why: str) -> GateResult:
    commit = read_baseline(BASELINE).commit
    baseline = f"the stored baseline of {commit}" if commit else "the stored baseline"
    compared = f"recovery and latency with {baseline}, and no costs, because {why}"
    return replace(result, base="the baseline", compared=compared)


def _prepare_trees(
    trees: Path, root: Path, repository: Repository | None, change: Change | None, changed: dict[str, str]
) -> Scope:
    """Fill base/, head/ and probed/. Later edits to the working tree have no effect."""
    trees.mkdir(parents=True)
    head = trees / "head"
    if repository and change and not change.in_working_tree:
        check_out(repository, change.head, head, (*sources.PACKAGES, *fixed_runs.NEEDED_BY_TESTS))
        borrow_compiled(head, root)
    else:
        copy_packages(root, head)
    scope = sources.scope_of(changed, head)
    add_meters(head)
    shutil.copytree(head, trees / "probed", ignore_dangling_symlinks=True, ignore=shutil.ignore_patterns(".git"))
    if scope.is_in_system and change and change.in_working_tree:
        copy_if_present(root, trees / "probed", fixed_runs.NEEDED_BY_TESTS)
    add_probes(trees / "probed", scope.lines)
    if repository and change and change.base:
        older = {"base": change.base}
        if change.reference is not None:
            older["reference"] = change.reference.commit
        for name, commit in older.items():
            check_out(repository, commit, trees / name, sources.PACKAGES)
            borrow_compiled(trees / name, root)
            add_meters(trees / name)
    return scope


@contextmanager
def _session(
    scratch: Path, probes: int, options: Options, listener: Listener, began: Moment, seed: int
) -> Iterator[Session]:
    trees = scratch / TREES
    head = Revision(trees / "head")
    probed = Revision(trees / "probed", probes)
    base = Revision(trees / "base") if (trees / "base").exists() else None
    reference = Revision(trees / "reference") if (trees / "reference").exists() else None
    with ExitStack() as stack:
        # Beyond the jobs, threads wait for runs in real time, and one for the base to start.
        threads = stack.enter_context(ThreadPoolExecutor(options.jobs * (1 + WAITING_RUNS_PER_JOB) + 1))
        for revision in filter(None, (head, probed, base, reference)):
            stack.callback(revision.close)
        yield Session(
            head,
            probed,
            base,
            scratch,
            options.jobs,
            options.budget_s,
            listener,
            threads,
            began,
            seed,
            reference=reference,
        )


def _library_scenarios(scope: Scope) -> list[scenarios.LibraryScenario]:
    """The library's scenarios that the change can affect, and that this machine can run."""

    def is_wanted(load: object) -> bool:
        if not isinstance(load, MeasureLibrary):
            return not why_no_virtual_time()
        return load.over_tcp or scope.can_affect(arms.CLUSTER.can_run)

    return [one for one in scenarios.LIBRARY if is_wanted(one.load)] if scope.is_in_library else []


def _why_cannot_run(revision: Revision | None) -> str:
    if revision is None:
        return ""
    try:
        answer = revision.ask(Check("portfolio")).value
    except CannotRun as error:
        return str(error)
    return answer.sentence if isinstance(answer, Failed) else ""


class _Gate:
    def __init__(self, session: Session, scope: Scope, result: GateResult) -> None:
        self._session = session
        self._scope = scope
        self._result = result
        self._search = Search(session, scope)
        self._costs = CostStage(session, scenarios.simulated_in_order(session.seed), scenarios.SIMULATED_COSTS)
        self._real_costs = CostStage(session, scenarios.REAL, scenarios.REAL_COSTS, real=True)
        self._library_costs = CostStage(session, _library_scenarios(scope), scenarios.LIBRARY_COSTS, real=True)
        self._cost_stages = (self._costs, self._real_costs, self._library_costs)
        self._recovery: RecoveryStage | None = None
        self._unmeasured: list[str] = []
        self._uncharged_s = 0.0
        self._preparation = 0.0
        """The share of the budget that checking out and compiling took. It would leave a short one no measurements."""

    def run(self, code: Path, store: Path) -> GateResult:
        stages = (
            self._search_and_test,
            self._measure_costs,
            self._measure_real_costs,
            self._measure_recovery,
            self._measure_drift,
        )
        try:
            return run_stages(stages, self._search_to_the_end, lambda: self.result, self._search.finish)
        except Violated as violated:
            self._session.probed.close()
            broken = Broken(violated.what, violated.outcome.rule, violated.outcome.sentence)
            with suppress(KeyboardInterrupt, CannotRun, OSError):
                broken = keep(violated, self._session, code, store)
        except CannotRun as error:
            broken = Broken("loading the code", "crash/start", str(error))
        return replace(self.result, broken=(broken,))

    def _search_and_test(self) -> None:
        session = self._session
        search = self._search
        search.run(session.spent() + ORDERS_SHARE, only=[arms.ORDERS])
        for revision in filter(None, (session.head, session.base)):
            add_counters(revision.tree)  # this takes seconds, which the first stage does not wait for
        trying_base = session.threads.submit(_why_cannot_run, session.base)
        search.run(FIRST_SEARCH_UNTIL)
        if why := trying_base.result():
            session.base = None
            self._result = _against_baseline(self._result, f"the base {self._result.base} cannot be run: {why}")
        self._run_quick_tests()
        self._preparation = max(0.0, session.spent() - self._searched())

    def _run_quick_tests(self) -> None:
        """They always run, so charging them would leave nothing of a short budget."""
        session = self._session
        batches = fixed_runs.quick_tests(session.probed.tree, self._scope)
        if not batches:
            if self._scope.is_in_system:
                session.notes.append(f"no unit test was run, because {fixed_runs.TESTS}/ is missing")
            return
        self._search.run_fixed(batches)
        self._search.finish()
        self._uncharged_s = self._search.charged_s([arms.TESTS])
        session.extra_s -= self._uncharged_s

    def _search_to_the_end(self) -> None:
        session = self._session
        search = self._search
        slow_tests = fixed_runs.slow_tests(session.probed.tree, self._scope)
        tests_until = session.spent() + (SLOW_LIBRARY_TESTS_SHARE if self._scope.is_in_library else SLOW_TESTS_SHARE)
        # Whether a function was entered must not depend on the budget, so the runs that look for one ignore it.
        skipped = search.run_fixed(slow_tests, lambda arm: session.spent() < tests_until or search.may_enter_more(arm))
        search.run_fixed(fixed_runs.one_of_each_source(), search.may_enter_more)
        if skipped:
            session.notes.append(
                f"the budget left no time for {len(skipped)} of {count(len(slow_tests), 'group')} of slow unit tests"
            )
        # Deciding a suspect cost may have taken more than its part, which the search does not pay for.
        search.run(until=max(1.0, session.spent() + SEARCH_SHARE - self._searched()))
        search.finish()

    def _searched(self) -> float:
        """The share of the budget that the search has had."""
        return (self._search.charged_s() - self._uncharged_s) / (self._session.jobs * self._session.budget_s)

    def _deadline(self, until: float) -> float:
        """When a measurement against the base must end, as a share of the whole budget."""
        if self._result.change and self._result.change.reference:
            until *= 1 - DRIFT_SHARE / RECOVERY_UNTIL
        return self._preparation + self._searched() + until

    def _can_affect(self, arm: arms.Arm, what: str) -> bool:
        can_affect = self._scope.can_affect(arm.can_run)
        if not can_affect:
            self._unmeasured.append(what)
        return can_affect

    def _measure_costs(self) -> None:
        if not self._can_affect(arms.SIMULATOR, "the costs in the simulator"):
            return
        screening_until = self._session.spent() + SCREENING_SHARE
        unaffected = self._search.unaffected(scenarios.SIMULATED, screening_until) if self._session.base else []
        if unaffected:
            some = f"{len(unaffected)} of {count(len(scenarios.SIMULATED), 'cost scenario')}"
            self._session.notes.append(f"{some} entered no changed function, and so were not measured")
        self._costs.run(self._deadline(COSTS_UNTIL), self._result.accepted, without=unaffected)
        self._search.collect_finished()

    def _measure_real_costs(self) -> None:
        """Real processes call the protocol in their own way, so any change to it can affect their costs alone."""
        if self._session.base is None or sys.platform != "linux":
            return
        self._search.finish()
        if self._can_affect(arms.PROCESSES, "the costs of real processes"):
            self._real_costs.run(self._deadline(REAL_COSTS_UNTIL), self._result.accepted)
        if not self.result.worse:
            self._library_costs.run(self._deadline(REAL_COSTS_UNTIL), self._result.accepted)

    def _measure_recovery(self) -> None:
        if self._can_affect(arms.SIMULATOR, "the metrics under faults"):
            until = self._deadline(RECOVERY_UNTIL)
            self._recovery = RecoveryStage(self._session, self._scope.is_confined, until, self._result.accepted)
            self._recovery.run()

    def _measure_drift(self) -> None:
        session = self._session
        change = self._result.change
        if change is None or session.base is None:
            return
        session.notes += without_release(change)
        measured = [scenario for stage in self._cost_stages for scenario in stage.samples if scenario.base]
        plans = self._recovery.rounds.pairs if self._recovery else {}
        if change.reference is None or session.reference is None or not (measured or plans):
            return
        meters = self._drift_meters(session.reference)
        add_counters(session.reference.tree)
        why = _why_cannot_run(session.reference)
        if not why:
            self._result = replace(self._result, drift=Drift(self._result, meters).compare(measured, plans))
        if not self._result.drift:
            session.notes.append(not_compared(change.reference, why or "all of its runs failed"))

    def _drift_meters(self, reference: Revision) -> Meters:
        session = self._session
        stages = {scenario.name: stage for stage in self._cost_stages for scenario in stage.samples}
        activity = "adding up small increases"
        began = session.spent()

        def costs(run: tuple[str, int]) -> Sample | None:
            name, seed = run
            return stages[name].sample(reference, name, seed)

        def figures(index: int) -> Figures | None:
            return self._recovery.figures(reference, index) if self._recovery else None

        def head_costs(name: str, seeds: Sequence[int]) -> list[Sample | None]:
            return session.in_order(partial(stages[name].sample, session.head, name), seeds, activity)

        return Meters(
            head_costs=head_costs,
            reference_costs=lambda runs: session.in_order(costs, runs, activity),
            reference_figures=lambda indexes: session.in_order(figures, indexes, activity),
            jobs=session.jobs,
            spent=lambda: (session.spent() - began) / DRIFT_SHARE,
        )

    @property
    def result(self) -> GateResult:
        comparisons: list[Comparison] = []
        unknown = [sentence for stage in (*self._cost_stages, self._search) for sentence in stage.unknown]
        notes = [*self._search.notes, *self._session.notes]
        if self._unmeasured:
            notes.append(f"not measured, because their runs use no changed file: {joined(self._unmeasured)}")
        first_round = None
        if self._recovery is not None:
            comparisons += filter(None, [self._recovery.rounds.comparison])
            unknown += self._recovery.unknown
            first_round = self._recovery.rounds.first_round
        comparisons += cost_comparisons([samples for stage in self._cost_stages for samples in stage.samples])
        return replace(
            self._result,
            schedules=self._session.runs,
            comparisons=tuple(comparisons),
            unknown=tuple(unknown),
            notes=tuple(notes),
            reach=self._search.reach,
            tracked=first_round.findings if first_round else (),
        )
