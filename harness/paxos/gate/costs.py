"""Measures the cost scenarios in both revisions. ``harness.regression.driver`` decides how often."""

import time
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.paxos.gate.arms import scenario_check
from harness.paxos.gate.real_checks import REAL_TRIES, is_violation, may_be_stall, unrepeated
from harness.paxos.gate.revision import Answer, Revision
from harness.paxos.gate.scenarios import CostScenario, LibraryScenario
from harness.paxos.gate.session import WAITING_RUNS_PER_JOB, Session, Violated
from harness.paxos.meters.requests import ALLOCATED, Failed, Request, Sample
from harness.regression.driver import confirm_costs
from harness.regression.samples import FIRST_SEED, Cost, Scenario

AnyScenario = CostScenario | LibraryScenario

MIN_SCENARIOS = 2
PAIRS_TO_DECIDE = 4
"""About how many more pairs a suspect takes."""
OVERTIME = 0.5
"""How much of its own time a stage may plan to add for deciding suspects."""


class _Pair(NamedTuple):
    scenario: AnyScenario
    seed: int


class CostStage:
    """With ``real``, the scenarios run on real processes."""

    def __init__(
        self, session: Session, scenarios: Sequence[AnyScenario], costs: Sequence[Cost], *, real: bool = False
    ) -> None:
        self._session = session
        self.scenarios = {one.name: one for one in scenarios}
        self._store = str(session.scratch) if real else ""
        self._samples = {one.name: Scenario(one.name, costs, one.headlines, one.steady) for one in scenarios}
        self._begun: set[str] = set()
        self.is_real = real
        self.unknown: list[str] = []

    @property
    def samples(self) -> list[Scenario]:
        return list(self._samples.values())

    def has_regression(self, accepted: Sequence[str]) -> bool:
        return any(samples.has_regression(accepted) for samples in self.samples)

    def has_measured(self, name: str) -> bool:
        return bool(self._samples[name].head)

    def probe(self, name: str) -> Answer:
        """Run a scenario with the probes. In the simulator, that run is checked."""
        session = self._session
        scenario = self.scenarios[name]
        if isinstance(scenario, CostScenario) and not self.is_real:
            return session.probed.ask(scenario_check(scenario, FIRST_SEED))
        began_s = time.monotonic()
        answer = session.probed.ask(scenario.request(FIRST_SEED, self._store))
        session.extra_s += max(0.0, (time.monotonic() - began_s) / WAITING_RUNS_PER_JOB - answer.processor_s)
        return answer

    def run(self, names: Sequence[str], until: float, accepted: Sequence[str]) -> None:
        """Begin these scenarios until that share of the budget is spent, and decide the suspects. Raises Violated."""
        session = self._session
        latest = until + OVERTIME * (until - session.spent())
        while True:
            begun = len(self._begun)
            self._measure(self._first_pairs(names, until, latest, accepted))
            if len(self._begun) == begun:
                break
            confirming_from = session.spent()
            confirm_costs(self.samples, self._add_pairs, session.seed, accepted)
            until = min(latest, until + session.spent() - confirming_from)
        allocating = [self.scenarios[samples.name] for samples in self.samples if samples.has_grown(ALLOCATED)]
        if allocating and isinstance(allocating[0], CostScenario):
            self._find_allocating_functions(allocating[0])

    def _first_pairs(
        self, names: Sequence[str], until: float, latest: float, accepted: Sequence[str]
    ) -> Iterator[_Pair]:
        """It stops early if deciding the suspects so far would last beyond ``latest``."""
        session = self._session
        began = session.spent()
        for number, name in enumerate([name for name in names if name not in self._begun]):
            suspects = 0 if self.has_regression(accepted) else sum(one.suspicion(accepted) > 0 for one in self.samples)
            pair_s = (session.spent() - began) * session.budget_s / max(1, number)
            has_time = session.left_s(until) > 0 and session.left_s(latest) > suspects * PAIRS_TO_DECIDE * pair_s
            is_required = len(self._begun) < MIN_SCENARIOS and not session.is_late
            if not has_time and not is_required:
                return
            self._begun.add(name)
            yield _Pair(self.scenarios[name], FIRST_SEED)

    def _ask(self, revision: Revision, request: Request) -> Answer:
        """A stalled machine can spoil a run in real time, so one that fails is repeated."""
        failures: list[Failed] = []
        for _ in range(REAL_TRIES if self.is_real else 1):
            answer = revision.ask(request)
            if not isinstance(answer.value, Failed) or not may_be_stall(answer.value):
                break
            failures.append(answer.value)
        violations = list(filter(is_violation, failures))
        if 0 < len(violations) < REAL_TRIES and self.is_real and revision is self._session.head:
            self._session.notes += map(unrepeated, violations)
            if answer.value in violations:
                return answer._replace(value=Failed("harness/unmeasured", "its tries failed in different ways"))
        return answer

    def sample(self, revision: Revision, name: str, seed: int) -> Sample | None:
        """One run outside the comparison with the base; None if it has failed. Raises Violated."""
        session = self._session
        scenario = self.scenarios[name]
        began_s = time.monotonic()
        answer = self._ask(revision, scenario.request(seed, self._store))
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
        if self.is_real and self._session.is_late:
            self._session.skipped.append(f"the runs that would decide {samples.name!r}")
            return False
        failed = self._measure(_Pair(self.scenarios[samples.name], seed) for seed in seeds)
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
                self._note_failed_base(name, base)
            else:
                self._samples[name].head.append(head)
                if base is not None:
                    self._samples[name].base.append(base)
        return failed

    def _note_failed_base(self, name: str, failure: Failed) -> None:
        sentence = f"the base cannot run the scenario {name!r}: {failure.sentence}"
        if self._session.is_complete and not self.has_measured(name):
            self.unknown.append(f"{sentence}; to pass without it, give a --budget")
        else:
            self._session.notes.append(sentence)

    def _explain_failure(self, pair: _Pair, failure: Failed) -> None:
        """A run with all checks shows whether the system or the measuring has failed."""
        what = f"scenario {pair.scenario.name!r}"
        if is_violation(failure):
            raise Violated(what, pair.scenario.request(pair.seed, self._store), failure)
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
        answers = {revision: self._ask(revision, request) for revision in order}
        waited_s = time.monotonic() - began_s - sum(answer.processor_s for answer in answers.values())
        return answers[session.base].value, answers[session.head].value, max(0.0, waited_s) if self._store else 0.0
