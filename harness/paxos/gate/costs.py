"""Measures the cost scenarios in both revisions. ``harness.regression.samples`` compares them."""

import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.paxos.gate.arms import scenario_check
from harness.paxos.gate.scenarios import CostScenario, LibraryScenario
from harness.paxos.gate.session import Session
from harness.paxos.meters.requests import ALLOCATED, Failed, Sample
from harness.regression.result import Finding, is_accepted
from harness.regression.samples import FIRST_SEED, Cost, Scenario
from reports.wording import count, joined

CLEAR_SUSPICION = 3.0
"""A cost that has grown by this many tolerances is nearly always confirmed."""
AnyScenario = CostScenario | LibraryScenario


class _Pair(NamedTuple):
    scenario: AnyScenario
    seed: int


def _named(scenarios: Sequence[str]) -> str:
    if len(scenarios) > 3:
        return f"the last {count(len(scenarios), 'cost scenario')}, from {scenarios[0]!r} on"
    return f"the costs of {joined([repr(name) for name in scenarios])}"


class CostStage:
    """With ``real``, the scenarios run on real processes."""

    def __init__(
        self, session: Session, scenarios: Sequence[AnyScenario], costs: Sequence[Cost], *, real: bool = False
    ) -> None:
        self._session = session
        self._scenarios = scenarios
        self._store = str(session.scratch) if real else ""
        self._samples = {one.name: Scenario(one.name, costs, one.headlines, one.steady) for one in scenarios}
        self._unmeasurable: set[str] = set()
        self.unknown: list[str] = []

    @property
    def findings(self) -> tuple[Finding, ...]:
        return tuple(finding for samples in self._samples.values() for finding in samples.findings())

    def run(self, until: float, accepted: Sequence[str], without: Sequence[AnyScenario] = ()) -> None:
        """Begin scenarios until that share of the budget is spent. Suspects are always decided. Raises Violated."""
        first_pairs = [_Pair(scenario, FIRST_SEED) for scenario in self._scenarios if scenario not in without]
        self._measure(self._session.until(until, first_pairs, at_least=2))
        skipped = [pair.scenario.name for pair in first_pairs if not self._samples[pair.scenario.name].head]
        if skipped := [name for name in skipped if name not in self._unmeasurable]:
            self._session.notes.append(f"the budget left no time for {_named(skipped)}")
        while not self._has_regression(accepted) and (suspect := self._prime_suspect(accepted)):
            seeds = self._samples[suspect.name].next_seeds(self._session.seed)
            self._measure(_Pair(suspect, seed) for seed in seeds)
        allocating = [scenario for scenario in self._scenarios if self._samples[scenario.name].has_grown(ALLOCATED)]
        if allocating and isinstance(allocating[0], CostScenario):
            self._find_allocating_functions(allocating[0])

    def _find_allocating_functions(self, scenario: CostScenario) -> None:
        session = self._session
        assert session.base is not None
        request = replace(scenario.request(FIRST_SEED), by_function=True)
        answers = dict(session.each(lambda one: one.ask(request), (session.base, session.head), "finding the cause"))
        base = answers[session.base].value
        head = answers[session.head].value
        if not isinstance(base, Failed) and not isinstance(head, Failed):
            self._samples[scenario.name].details = (base, head)

    def _has_regression(self, accepted: Sequence[str]) -> bool:
        return any(one.decision == "worse" and not is_accepted(one.metric, accepted) for one in self.findings)

    def _prime_suspect(self, accepted: Sequence[str]) -> AnyScenario | None:
        """Scenarios with faults vary most, so those without come first. Of the clear suspects, take the first."""
        candidates = [one for one in self._scenarios if one.name not in self._unmeasurable]
        suspects = [one for one in candidates if self._samples[one.name].suspicion(accepted)]

        def priority(scenario: AnyScenario) -> tuple[bool, float]:
            return scenario.steady, min(CLEAR_SUSPICION, self._samples[scenario.name].suspicion(accepted))

        return max(suspects, key=priority, default=None)

    def _measure(self, pairs: Iterator[_Pair]) -> None:
        for pair, (base, head, waited_s) in self._session.each(self._run_pair, pairs, "measuring costs"):
            self._session.extra_s += waited_s
            name = pair.scenario.name
            if isinstance(head, Failed):
                self._unmeasurable.add(name)
                self._explain_failure(pair, head)
            elif isinstance(base, Failed):
                self._unmeasurable.add(name)
                self._session.notes.append(f"the base cannot run the scenario {name!r}: {base.sentence}")
            else:
                self._samples[name].head.append(head)
                if base is not None:
                    self._samples[name].base.append(base)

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
