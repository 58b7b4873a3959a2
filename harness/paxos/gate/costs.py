"""Measures the cost scenarios in both revisions. ``harness.regression.driver`` decides how often."""

import time
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.paxos.gate.arms import scenario_check
from harness.paxos.gate.revision import Revision
from harness.paxos.gate.scenarios import CostScenario, LibraryScenario
from harness.paxos.gate.session import Session
from harness.paxos.meters.requests import ALLOCATED, Failed, Sample
from harness.regression.driver import confirm_costs
from harness.regression.samples import FIRST_SEED, Cost, Scenario
from reports.wording import count, joined

AnyScenario = CostScenario | LibraryScenario


class _Pair(NamedTuple):
    scenario: AnyScenario
    seed: int


def _named(scenarios: Sequence[str]) -> str:
    if len(scenarios) > 3:
        return f"{count(len(scenarios), 'cost scenario')}, such as {scenarios[0]!r}"
    return f"the costs of {joined([repr(name) for name in scenarios])}"


class CostStage:
    """With ``real``, the scenarios run on real processes."""

    def __init__(
        self, session: Session, scenarios: Sequence[AnyScenario], costs: Sequence[Cost], *, real: bool = False
    ) -> None:
        self._session = session
        self._scenarios = {one.name: one for one in scenarios}
        self._store = str(session.scratch) if real else ""
        self._samples = {one.name: Scenario(one.name, costs, one.headlines, one.steady) for one in scenarios}
        self.unknown: list[str] = []

    @property
    def samples(self) -> list[Scenario]:
        return list(self._samples.values())

    def run(self, until: float, accepted: Sequence[str], without: Sequence[AnyScenario] = ()) -> None:
        """Begin scenarios until that share of the budget is spent. Suspects are always decided. Raises Violated."""
        wanted = [scenario for scenario in self._scenarios.values() if scenario not in without]
        begun = self._session.until(until, wanted, at_least=2)
        failed = self._measure(_Pair(scenario, FIRST_SEED) for scenario in begun)
        if skipped := [one.name for one in wanted if not self._samples[one.name].head and one.name not in failed]:
            self._session.notes.append(f"the budget left no time for {_named(skipped)}")
        confirm_costs(self.samples, self._add_pairs, self._session.seed, accepted)
        allocating = [self._scenarios[samples.name] for samples in self.samples if samples.has_grown(ALLOCATED)]
        if allocating and isinstance(allocating[0], CostScenario):
            self._find_allocating_functions(allocating[0])

    def sample(self, revision: Revision, name: str, seed: int) -> Sample | None:
        """One run outside the comparison with the base; None if it has failed. Raises Violated."""
        session = self._session
        scenario = self._scenarios[name]
        began_s = time.monotonic()
        answer = revision.ask(scenario.request(seed, self._store))
        if self._store:
            session.extra_s += max(0.0, time.monotonic() - began_s - answer.processor_s)
        sample: Sample | Failed = answer.value
        if not isinstance(sample, Failed):
            return sample
        if revision is session.head:
            self._explain_failure(_Pair(scenario, seed), sample)
        return None

    def _find_allocating_functions(self, scenario: CostScenario) -> None:
        session = self._session
        assert session.base is not None
        request = replace(scenario.request(FIRST_SEED), by_function=True)
        answers = dict(session.each(lambda one: one.ask(request), (session.base, session.head), "finding the cause"))
        base = answers[session.base].value
        head = answers[session.head].value
        if not isinstance(base, Failed) and not isinstance(head, Failed):
            self._samples[scenario.name].details = (base, head)

    def _add_pairs(self, samples: Scenario, seeds: Sequence[int]) -> bool:
        failed = self._measure(_Pair(self._scenarios[samples.name], seed) for seed in seeds)
        return not failed

    def _measure(self, pairs: Iterable[_Pair]) -> set[str]:
        """Returns the scenarios that could not be measured."""
        failed = set()
        for pair, (base, head, waited_s) in self._session.each(self._run_pair, pairs, "measuring costs"):
            self._session.extra_s += waited_s
            name = pair.scenario.name
            if isinstance(head, Failed):
                failed.add(name)
                self._explain_failure(pair, head)
            elif isinstance(base, Failed):
                failed.add(name)
                self._session.notes.append(f"the base cannot run the scenario {name!r}: {base.sentence}")
            else:
                self._samples[name].head.append(head)
                if base is not None:
                    self._samples[name].base.append(base)
        return failed

    def _explain_failure(self, pair: _Pair, failure: Failed) -> None:
        """A run with all checks shows whether the system or the measuring has failed."""
        what = f"scenario {pair.scenario.name!r}"
        if not self._store and isinstance(pair.scenario, CostScenario):
            request = scenario_check(pair.scenario, pair.seed)
            self._session.count_run(what, request, self._session.head.ask(request).value)
        self.unknown.append(f"the {what} could not be measured: {failure.sentence}")

    def _run_pair(self, pair: _Pair) -> tuple[Sample | Failed | None, Sample | Failed, float]:
        """Returns the samples of base and head, and for how long real processes have kept the job waiting."""
        session = self._session
        request = pair.scenario.request(pair.seed, self._store)
        if session.base is None:
            return None, session.head.ask(request).value, 0.0
        # The revisions take turns to go first, so that a rising load on the machine favours neither.
        order = (session.base, session.head) if pair.seed % 2 else (session.head, session.base)
        began_s = time.monotonic()
        answers = {revision: revision.ask(request) for revision in order}
        waited_s = time.monotonic() - began_s - sum(answer.processor_s for answer in answers.values())
        return answers[session.base].value, answers[session.head].value, max(0.0, waited_s) if self._store else 0.0
