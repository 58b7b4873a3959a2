"""The stages of the gate for a user's system. The base is another build, or what a baseline has stored of one."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.lines.coverage import Coverage
from harness.errors import HarnessFault, UserError
from harness.findings.signature import Signature
from harness.record.figures import Figures
from harness.regression.builds import BuildFailed, BuildWorkers
from harness.regression.change import Reference
from harness.regression.drift import Drift, Meters, not_compared
from harness.regression.driver import PlanPair, RecoveryRounds, confirm_costs, cost_comparisons, run_stages
from harness.regression.gate import Measurement, broken_runs
from harness.regression.measure import Measured
from harness.regression.provenance import OtherBuildRan, Provenance
from harness.regression.result import Broken, GateResult, Reach
from harness.regression.samples import FIRST_SEED, USUAL_PAIRS, Scenario
from harness.regression.system.changed_functions import ChangedNumbers, lines_to_aim_at
from harness.regression.system.costs import COSTS, SCENARIOS, Amounts, CostRun, measure_costs
from harness.regression.system.recovery import measure_plan, numbered_plan
from harness.regression.system.search import Search
from harness.regression.system.sides import Sides
from harness.regression.system_plans import PLANS
from harness.runs.system_plan import PlanOptions

ROUNDS = (range(12), range(PLANS))
FIRST_SEARCH_SHARE = 0.25
"""This much of the search comes before the metrics under faults, and is done even after a regression."""
StoredCosts = Mapping[str, Sequence[Amounts]]
"""Scenario -> its samples, by seed."""


class Build(NamedTuple):
    provenance: Provenance | None
    """None if the gate has not built it."""
    asked: PlanOptions
    """The system as the workers see it."""
    workers: BuildWorkers

    def costs(self, scenario: str, seeds: Sequence[int], store: Path | None) -> list[CostRun]:
        measure = partial(measure_costs, self.provenance, self.asked, store)
        try:
            return self.workers.map(measure, [(scenario, seed) for seed in seeds])
        except UserError as error:
            if self.provenance is None or isinstance(error, OtherBuildRan):
                raise
            raise UserError(self.provenance.explained(error)) from error

    def under_faults(self, numbers: Sequence[int], duration_ns: int) -> list[Measured]:
        return self.workers.map(partial(measure_plan, self.provenance, self.asked, duration_ns=duration_ns), numbers)

    def samples(self, runs: Sequence[tuple[str, int]]) -> list[Amounts | None]:
        measured = self.workers.map(partial(measure_costs, self.provenance, self.asked, None), runs)
        return [run.sample or None for run in measured]

    def figures(self, duration_ns: int, numbers: Sequence[int]) -> list[Figures | None]:
        return [None if run.rule else run.figures for run in self.under_faults(numbers, duration_ns)]


class Settings(NamedTuple):
    store: Path
    budget_s: float
    known: Sequence[Signature]
    duration_ns: int
    """The length of the plans with faults."""
    show: Callable[[str], None]
    """Hears what the gate is doing."""


class Violated(Exception):
    def __init__(self, broken: Broken) -> None:
        super().__init__(broken.what)
        self.broken = broken


class Stages:
    """``result`` is what is known before any of them."""

    def __init__(
        self,
        head: Build,
        base: Build | StoredCosts,
        changed: ChangedNumbers,
        settings: Settings,
        result: GateResult,
        build_reference: Callable[[Reference], AbstractContextManager[Build]] | None = None,
    ) -> None:
        self._build_reference = build_reference
        self._head = head
        self._base = base
        self._changed = changed
        self._settings = settings
        self._result = result
        self._seed = result.seed or 0
        self._scenarios: list[Scenario] = []
        self._coverage = Coverage()
        self._search: Search | None = None
        self._runs = 0
        self._plans: Mapping[int, tuple[Figures, Figures]] = {}
        self._sides: Sides | None = None
        if isinstance(base, Build) and base.provenance and head.provenance:
            self._sides = Sides(base.provenance, head.provenance)
        self._unknown: list[str] = []

    def run(self) -> GateResult:
        stages = (self._compare_costs_and_search, self._compare_recovery, self._compare_with_reference)
        try:
            return run_stages(stages, partial(self._search_until, 1.0), self._result_so_far)
        except Violated as violated:
            return replace(self._result_so_far(), broken=(violated.broken,))

    def _compare_costs_and_search(self) -> None:
        head = self._head
        settings = self._settings
        for name in SCENARIOS:
            self._compare_costs(name)
        if self._sides and self._sides.ran_identical_files({}):
            self._note(
                "without faults, both versions opened identical files, so their costs say nothing about the change"
            )
        aimed = lines_to_aim_at(self._coverage, self._changed)
        if not aimed:
            why = "the change is in none of its source lines" if self._coverage.programs else "it has no source lines"
            self._note(f"the search covers the whole system evenly, because {why}")
        self._search = Search(
            head.workers, head.provenance, head.asked, self._coverage, aimed, settings.known, settings.store, self._seed
        )
        self._search_until(FIRST_SEARCH_SHARE)

    def _note(self, text: str) -> None:
        self._result = replace(self._result, notes=(*self._result.notes, text))

    # -- costs

    def _compare_costs(self, name: str) -> None:
        self._settings.show(f"measuring costs under {name}")
        is_first = not self._scenarios
        scenario = Scenario(name, COSTS, headlines=[cost.name for cost in COSTS] if is_first else ())
        self._scenarios.append(scenario)
        if self._add_pairs(scenario, [FIRST_SEED]) and not self._result_so_far().worse:
            seed = self._seed if isinstance(self._base, Build) else 0  # a baseline has stored the first seeds only
            confirm_costs([scenario], self._add_pairs, seed, self._result.accepted)

    def _head_costs(self, scenario: str, seeds: Sequence[int]) -> list[CostRun]:
        """Raises Violated."""
        heads = self._head.costs(scenario, seeds, self._settings.store)
        self._runs += len(heads)
        for head in heads:
            self._coverage = self._coverage.merge(head.coverage)
            if head.rule:
                raise Violated(Broken(f"scenario {scenario!r}", head.rule, head.sentence, head.directory))
        return heads

    def _head_samples(self, scenario: str, seeds: Sequence[int]) -> list[Amounts | None]:
        return [run.sample or None for run in self._head_costs(scenario, seeds)]

    def _add_pairs(self, scenario: Scenario, seeds: Sequence[int]) -> bool:
        what = f"scenario {scenario.name!r}"
        heads = self._head_costs(scenario.name, seeds)
        bases = self._base_costs(scenario.name, seeds)
        for side, runs in (("measured", heads), ("measured on the base", bases)):
            if failed := next((run for run in runs if not run.sample), None):
                self._unknown.append(f"the {what} could not be {side}: {failed.sentence}")
                return False
        if scenario.base and len(bases) != len(heads):
            return False
        if self._sides is not None:
            for base, head in zip(bases, heads, strict=False):
                self._sides.add(base, head)
        scenario.head += [run.sample for run in heads]
        scenario.base += [run.sample for run in bases]
        return True

    def _base_costs(self, scenario: str, seeds: Sequence[int]) -> list[CostRun]:
        base = self._base
        if not isinstance(base, Build):
            stored = base.get(scenario, ())
            return [CostRun(stored[seed - 1]) for seed in seeds if seed <= len(stored)]
        try:
            return base.costs(scenario, seeds, None)
        except OtherBuildRan:
            raise
        except (UserError, HarnessFault) as error:
            self._base = {}
            return [CostRun({}, str(error))]

    # -- faults

    def _compare_recovery(self) -> None:
        base = self._base
        if not isinstance(base, Build):
            return
        self._settings.show("measuring recovery from faults")
        rounds = RecoveryRounds(partial(self._run_plans, base), self._result.accepted)
        rounds.run(ROUNDS)
        self._plans = rounds.pairs
        if rounds.comparison is None:
            self._unknown.append("the base breaks a rule in every plan with faults, so recovery was not compared")
        else:
            self._result = replace(self._result, comparisons=(*self._result.comparisons, rounds.comparison))

    def _run_plans(self, base: Build, numbers: Sequence[int], _at_least: int) -> Iterator[tuple[int, PlanPair]]:
        """The budget limits only the search, so all plans run."""
        head = self._head
        settings = self._settings
        heads = head.under_faults(numbers, settings.duration_ns)
        self._runs += len(heads)
        for number, measured in zip(numbers, heads, strict=True):
            if measured.rule and not settings.known:  # with known findings, only the search can tell them apart
                keep = partial(_keep_plan, head.asked, settings.duration_ns, settings.store, measured)
                (broken,) = head.workers.map(keep, [number])
                raise Violated(broken)
        bases = base.under_faults(numbers, settings.duration_ns)
        for number, before, after in zip(numbers, bases, heads, strict=True):
            yield number, None if before.rule or after.rule else (before.figures, after.figures)

    # -- the last release

    def _compare_with_reference(self) -> None:
        """A release that can no longer be built or run is no fault of the change, so it only gets a note."""
        reference = self._result.change.reference if self._result.change else None
        if reference is None or self._build_reference is None or not isinstance(self._base, Build):
            return
        try:
            with self._build_reference(reference) as older:
                self._settings.show(f"comparing with {reference.why}")
                figures = partial(older.figures, self._settings.duration_ns)
                meters = Meters(self._head_samples, older.samples, figures, older.workers.jobs)
                drift = Drift(self._result, meters).compare(self._scenarios, self._plans)
        except (BuildFailed, UserError, HarnessFault) as error:
            self._note(not_compared(reference, error))
            return
        self._result = replace(self._result, drift=drift)
        if not drift:
            self._note(not_compared(reference, "all of its runs failed"))

    # -- the search

    def _reach(self, search: Search) -> Reach:
        reach = search.reach
        if reach.lines or self._sides is None:
            return reach
        if self._sides.ran_identical_files(search.opened):
            return replace(reach, doubt="the change never ran: both versions used identical files")
        return replace(reach, doubt="the gate cannot see whether the changed lines ran")

    def _search_until(self, share: float) -> None:
        search = self._search
        assert search is not None
        budget_s = self._settings.budget_s

        def show(spent_s: float) -> None:
            self._settings.show(f"searching: {search.runs} runs, {min(1, spent_s / budget_s):.0%} of the budget")

        if broken := search.run(share * budget_s, show):
            raise Violated(broken)

    def _result_so_far(self) -> GateResult:
        result = self._result
        search = self._search
        unknown = [*result.unknown, *self._unknown]
        if search is not None and 2 * len(search.undecided) > search.runs:
            unknown.append(f"most runs of the search had no verdict: {search.undecided[0]}")
        return replace(
            result,
            schedules=result.schedules + self._runs + (search.runs if search else 0),
            comparisons=(*result.comparisons, *cost_comparisons(self._scenarios)),
            unknown=tuple(unknown),
            reach=self._reach(search) if search else None,
        )


def _keep_plan(asked: PlanOptions, duration_ns: int, store: Path, measured: Measured, number: int) -> Broken:
    (broken,) = broken_runs([numbered_plan(asked, number, duration_ns)], Measurement(((measured,),)), store)
    return replace(broken, what=f"plan {number + 1}")


def costs_to_store(build: Build) -> dict[str, list[Amounts]]:
    """The samples for a baseline. A scenario that cannot be measured is left out."""
    runs = {name: build.costs(name, range(1, USUAL_PAIRS + 1), None) for name in SCENARIOS}
    return {name: [run.sample for run in own] for name, own in runs.items() if all(run.sample for run in own)}
