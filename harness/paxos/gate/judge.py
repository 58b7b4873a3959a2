"""Judges a change to the built-in Paxos: safety, liveness and cost, against a base that is measured in the same run.

The stages are a short search, the costs, recovery from faults, the TCP server, and then the search again for the rest of
the budget. The first violation ends the gate at once, and a regression ends it after its stage.
"""

import shutil
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.api.listener import Listener
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.paxos.gate import scenarios, sources
from harness.paxos.gate.costs import CostStage
from harness.paxos.gate.evidence import keep
from harness.paxos.gate.real_checks import RealChecks
from harness.paxos.gate.recovery import RecoveryStage
from harness.paxos.gate.revision import (
    CannotRun,
    Revision,
    add_counters,
    add_meters,
    add_probes,
    borrow_compiled,
    copy_packages,
)
from harness.paxos.gate.search import Search
from harness.paxos.gate.server_search import ServerSearch
from harness.paxos.gate.session import Moment, Session, Violated
from harness.paxos.meters.requests import Check, Failed, MeasureLibrary
from harness.regression.base import NO_HISTORY
from harness.regression.change import Change, find_change
from harness.regression.changed_lines import Line
from harness.regression.checkout import check_out
from harness.regression.gate import BASELINE, read_baseline
from harness.regression.preconditions import without_base
from harness.regression.repository import Repository
from harness.regression.result import Broken, Comparison, GateResult
from harness.regression.seeds import seed_of
from harness.runs.record.own_commit import PACKAGE_ROOT
from harness.temporary import TemporaryDirectory, remove_leftovers

# When each stage must end, as a share of the budget. On two idle cores the measurements need far less.
FIRST_SEARCH_UNTIL = 0.15
REAL_CHECKS_UNTIL = 0.45
COSTS_UNTIL = 0.65
REAL_COSTS_UNTIL = 0.75
RECOVERY_UNTIL = 0.8
SERVER_UNTIL = 0.9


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
        raise UserError(f"--base and --head need a git clone of this project, but it runs from {root}")
    change = find_change(repository, sources.matters, options.base, options.head) if repository else None
    if change is not None and change.base is None and change.why != NO_HISTORY:
        return without_base(change)
    changed = sources.changed_code(repository, change) if repository and change else {}
    result = _without_runs(change, options)
    if change is not None and change.base is not None and not changed:
        return replace(result, unaffected=True)
    seed = options.seed
    if seed is None:
        seed = seed_of(repository, change, changed) if repository and change else 0
    result = replace(result, seed=seed)

    with TemporaryDirectory() as scratch:
        scratch = scratch.resolve()
        listener.busy("checking out")
        lines = _prepare_trees(scratch, root, repository, change, changed)
        code = root if change is None or change.in_working_tree else scratch / "head"
        with _session(scratch, len(lines), options, listener, began, seed) as session:
            gate = _Gate(session, lines, list(changed), result, ServerSearch(session, code, options.store))
            gate.run(code, options.store)
    remove_leftovers()  # of real processes that were killed
    return gate.result


def _without_runs(change: Change | None, options: Options) -> GateResult:
    result = GateResult("", "this code", 0, (), (), accepted=options.accepted)
    if change is None:
        return _against_baseline(result, "this is not a git clone")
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
    scratch: Path, root: Path, repository: Repository | None, change: Change | None, changed: dict[str, str]
) -> list[Line]:
    """Fill base/, head/ and probed/, and return the probed lines. Later edits to the working tree have no effect."""
    head = scratch / "head"
    if repository and change and not change.in_working_tree:
        check_out(repository, change.head, head, sources.PACKAGES)
        borrow_compiled(head, root)
    else:
        copy_packages(root, head)
    lines = sources.lines_to_aim_at(changed, head)
    add_meters(head)
    shutil.copytree(head, scratch / "probed", ignore_dangling_symlinks=True, ignore=shutil.ignore_patterns(".git"))
    add_probes(scratch / "probed", lines)
    add_counters(head)
    if repository and change and change.base:
        check_out(repository, change.base, scratch / "base", sources.PACKAGES)
        borrow_compiled(scratch / "base", root)
        add_meters(scratch / "base")
        add_counters(scratch / "base")
    return lines


@contextmanager
def _session(
    scratch: Path, probes: int, options: Options, listener: Listener, began: Moment, seed: int
) -> Iterator[Session]:
    head = Revision(scratch / "head")
    probed = Revision(scratch / "probed", probes)
    base = Revision(scratch / "base") if (scratch / "base").exists() else None
    with ExitStack() as stack:
        # Beyond the jobs, one thread waits for real processes, and one for the base to start.
        threads = stack.enter_context(ThreadPoolExecutor(options.jobs + 2))
        for revision in filter(None, (head, probed, base)):
            stack.callback(revision.close)
        yield Session(head, probed, base, scratch, options.jobs, options.budget_s, listener, threads, began, seed)


def _library_scenarios() -> list[scenarios.LibraryScenario]:
    has_virtual_time = not why_no_virtual_time()
    return [one for one in scenarios.LIBRARY if has_virtual_time or isinstance(one.load, MeasureLibrary)]


class _Gate:
    def __init__(
        self, session: Session, lines: Sequence[Line], files: Sequence[str], result: GateResult, server: ServerSearch
    ) -> None:
        self._session = session
        self._server = server
        self._result = result
        real_files_changed = any(path.startswith(sources.REAL_PROCESSES) for path in files)
        self._real = RealChecks(session, real_files_changed) if sys.platform == "linux" else None
        self._search = Search(session, lines, self._real)
        self._costs = CostStage(session, scenarios.SIMULATED, scenarios.SIMULATED_COSTS)
        self._real_costs = CostStage(session, scenarios.REAL, scenarios.REAL_COSTS, real=True)
        self._library_costs = CostStage(session, _library_scenarios(), scenarios.LIBRARY_COSTS, real=True)
        self._recovery: RecoveryStage | None = None
        if self._real is None:
            session.notes.append("real processes were not checked, because they need Linux")

    def run(self, code: Path, store: Path) -> None:
        try:
            self._run_stages()
        except Violated as violated:
            self._session.probed.close()
            broken = Broken(violated.what, violated.outcome.rule, violated.outcome.sentence)
            with suppress(KeyboardInterrupt, CannotRun, OSError):
                broken = keep(violated, self._session, code, store)
            self._result = replace(self._result, broken=(broken,))
        except CannotRun as error:
            self._result = replace(self._result, broken=(Broken("loading the code", "crash/start", str(error)),))
        except KeyboardInterrupt:
            self._result = replace(self._result, interrupted=True)

    def _run_stages(self) -> None:
        session = self._session
        trying_base = session.threads.submit(self._why_base_cannot_run)
        self._search.run(FIRST_SEARCH_UNTIL)
        if why := trying_base.result():
            session.base = None
            self._result = _against_baseline(self._result, f"the base {self._result.base} cannot be run: {why}")
        for measure in (self._measure_costs, self._measure_real_costs, self._measure_recovery):
            measure()
            if self.result.worse:
                self._search.collect_real_runs(block=True)
                session.notes.append("the gate ended early, because of the regression")
                return
        server_until = (session.spent() + 1) / 2 if self._search.reaches_change else SERVER_UNTIL
        if self._search.needs_server and (broken := self._server.run(min(server_until, SERVER_UNTIL))):
            self._result = replace(self._result, broken=(broken,))
            return
        self._search.run(until=1.0)
        self._search.collect_real_runs(block=True)

    def _measure_costs(self) -> None:
        self._costs.run(COSTS_UNTIL, self._result.accepted)
        self._search.collect_real_runs(block=False)

    def _measure_real_costs(self) -> None:
        """Real processes call the protocol in their own way, so any change can affect their costs alone."""
        if self._session.base is None or self._real is None:
            return
        self._search.run(REAL_CHECKS_UNTIL, only_while_waiting=True)
        self._search.collect_real_runs(block=True)
        self._real_costs.run(REAL_COSTS_UNTIL, self._result.accepted)
        if self._search.needs_server and not self.result.worse:
            self._library_costs.run(REAL_COSTS_UNTIL, self._result.accepted)

    def _measure_recovery(self) -> None:
        self._recovery = RecoveryStage(self._session)
        self._recovery.run(RECOVERY_UNTIL)
        self._search.collect_real_runs(block=True)

    def _why_base_cannot_run(self) -> str:
        if self._session.base is None:
            return ""
        try:
            answer = self._session.base.ask(Check("portfolio")).value
        except CannotRun as error:
            return str(error)
        return answer.sentence if isinstance(answer, Failed) else ""

    @property
    def result(self) -> GateResult:
        comparisons: list[Comparison] = []
        cost_stages = (self._costs, self._real_costs, self._library_costs)
        unknown = [sentence for stage in (*cost_stages, self._server) for sentence in stage.unknown]
        notes = list(self._session.notes)
        first_round = None
        if self._recovery is not None:
            comparisons += filter(None, [self._recovery.comparison])
            unknown += self._recovery.unknown
            first_round = self._recovery.first_round
        if costs := tuple(finding for stage in cost_stages for finding in stage.findings):
            comparisons.append(Comparison("costs", True, "pair of runs", costs))
        if self._real is not None:
            (notes if self._real.passed else unknown).extend(self._real.undecided)
        return replace(
            self._result,
            schedules=self._session.runs,
            comparisons=tuple(comparisons),
            unknown=tuple(unknown),
            notes=tuple(notes),
            reach=self._search.reach,
            tracked=first_round.findings if first_round else (),
        )
