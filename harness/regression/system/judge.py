"""Judges a change to a user's system against its merge base, which it builds, or against a stored baseline."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.errors import UserError
from harness.regression.builds import BuildFailed, BuildWorkers, Place, PrivateTree, run_build
from harness.regression.change import Change, find_change
from harness.regression.gate import Baseline
from harness.regression.repository import Commit, Repository
from harness.regression.result import GateResult
from harness.regression.system.changed_functions import changed_numbers
from harness.regression.system.costs import Amounts
from harness.regression.system.stages import Build, Settings, Stages, StoredCosts, costs_to_store
from harness.runs.system_plan import PlanOptions, system_used

DOCUMENTS = (".md", ".rst", ".adoc")


class Request(NamedTuple):
    asked: PlanOptions
    settings: Settings
    jobs: int
    accepted: tuple[str, ...] = ()


def judge_change(request: Request, command: str, base: str | None, head: str | None) -> GateResult:
    """``command`` builds a commit. Raises UserError if there is no base, or the newer code does not build."""
    repository = Repository.around(Path.cwd())
    if repository is None:
        raise UserError(f"--build needs a git repository, and {Path.cwd()} is in none; or use --write-baseline")
    change = _change(repository, request.settings.store, base, head)
    if change.base is None:
        raise UserError(f"there is nothing to compare with, because {change.why}; fetch the main branch's history")
    name = "the working tree" if change.edited else change.head.short
    result = GateResult(
        base=change.base.short,
        head=name,
        schedules=0,
        broken=(),
        comparisons=(),
        compared=f"{name} with {change.base.short}, {change.why}",
        change=change,
        accepted=(*request.accepted, *change.accepted),
    )
    if not change.files:
        return replace(result, unaffected=True)
    changed = changed_numbers(repository, change)
    with ExitStack() as stack:
        try:
            newer = stack.enter_context(_built(repository, change.newer, command, request))
        except BuildFailed as failure:
            raise UserError(f"{name} cannot be judged: {failure}") from failure
        older: Build | StoredCosts = {}
        try:
            older = stack.enter_context(_built(repository, change.base, command, request))
        except BuildFailed as failure:
            result = replace(result, unknown=(f"the base cannot be compared: {failure}",))
        return Stages(newer, older, changed, request.settings, result).run()


def judge_with_baseline(request: Request, baseline: Baseline, result: GateResult) -> GateResult:
    """Add the costs and the search to ``result``, which has compared the stored plans."""
    repository = Repository.around(Path.cwd())
    changed = changed_numbers(repository, _change(repository, request.settings.store, None, None)) if repository else {}
    # The history follows these metrics over commits, and would take them for those of a varying number of plans.
    result = replace(result, tracked=tuple(one for comparison in result.comparisons for one in comparison.findings))
    with _in_place(request.asked, request.jobs) as build:
        return Stages(build, baseline.costs, changed, request.settings, result).run()


def baseline_costs(asked: PlanOptions, jobs: int) -> dict[str, list[Amounts]]:
    with _in_place(asked, jobs) as build:
        return costs_to_store(build)


def _change(repository: Repository, store: Path, base: str | None, head: str | None) -> Change:
    def matters(path: str) -> bool:
        is_stored = (repository.top / path).is_relative_to(store.resolve()) and store.resolve() != repository.top
        return not is_stored and not path.lower().endswith(DOCUMENTS)

    return find_change(repository, matters, base, head)


@contextmanager
def _in_place(asked: PlanOptions, jobs: int) -> Iterator[Build]:
    with BuildWorkers(Place.here(), jobs) as workers:
        yield Build(Place.here(), asked, workers)


@contextmanager
def _built(repository: Repository, commit: Commit | None, command: str, request: Request) -> Iterator[Build]:
    """None is the working tree. It is built in place, so that the user can replay its failures. Raises BuildFailed."""
    name = commit.short if commit else "working-tree"
    log = request.settings.store / "gate" / f"build-{name}.log"
    request.settings.show(f"building {commit.short if commit else 'the working tree'}")
    if commit is None:
        run_build(command, Place.here(), log)
        with _in_place(request.asked, request.jobs) as build:
            yield build
        return
    used = system_used(request.asked)
    with PrivateTree(repository, command, used) as tree:
        tree.build(commit, log)
        settings = tuple(f"{name}={value}" for name, value in used.settings.items())
        asked = replace(request.asked, system=tree.place.system(used), settings=settings)
        with BuildWorkers(tree.place, request.jobs) as workers:
            yield Build(tree.place, asked, workers)
