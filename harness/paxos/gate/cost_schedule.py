"""Finds out which cost scenarios execute the change, and gives them the time.

Scenarios in the simulator, on real processes and on the library are measured apart, so that they do not disturb each other.
"""

import sys
from collections.abc import Sequence
from itertools import chain, zip_longest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.paxos.gate import arms, scenarios
from harness.paxos.gate.costs import AnyScenario, CostStage
from harness.paxos.gate.search import Search
from harness.paxos.gate.session import Session
from harness.paxos.gate.sources import Scope
from harness.paxos.meters.requests import Failed, MeasureLibrary
from harness.regression.ranking import claims_of
from reports.wording import count

FOR_THE_CHANGE = 0.5
"""This share of the time follows the changed lines, and the rest the number of scenarios."""


class CostSchedule:
    def __init__(self, session: Session, scope: Scope, search: Search) -> None:
        self._session = session
        self._scope = scope
        self._search = search
        simulated = scenarios.simulated_in_order(session.seed) if scope.can_affect(arms.SIMULATOR.can_run) else []
        self.stages = [CostStage(session, simulated, scenarios.SIMULATED_COSTS)]
        if session.base is not None and sys.platform == "linux":
            # Real processes call the protocol in their own way, so any change to it can affect their costs alone.
            real = scenarios.REAL if scope.can_affect(arms.PROCESSES.can_run) else ()
            self.stages.append(CostStage(session, real, scenarios.REAL_COSTS, real=True))
            self.stages.append(CostStage(session, _library_scenarios(scope), scenarios.LIBRARY_COSTS, real=True))
        self._stage_of = {name: stage for stage in self.stages for name in stage.scenarios}
        self._executed: dict[str, frozenset[int]] = {}
        self._order: list[str] = []
        self._weights: dict[CostStage, float] = {}
        self._share = 0.0

    def probe(self, until: float) -> None:
        """Run each scenario once with the probes, until that share of the budget is spent. Raises Violated."""
        session = self._session
        if session.base is None or not self._scope.lines:
            return
        in_turns = chain.from_iterable(zip_longest(*(stage.scenarios for stage in self.stages)))
        begun = session.until(until, filter(None, in_turns))
        for name, answer in session.each(lambda name: self._stage_of[name].probe(name), begun, "choosing scenarios"):
            stage = self._stage_of[name]
            scenario = stage.scenarios[name]
            if isinstance(scenario, scenarios.CostScenario) and not stage.is_real:
                self._search.record_scenario(scenario, answer)
            if not isinstance(answer.value, Failed):
                self._executed[name] = answer.executed

    def divide(self, share: float) -> None:
        """Plan how to use that share of the budget."""
        claims = claims_of(self._affected(), self._executed, self._scope.lines)
        all_claims = sum(claims.values()) or 1.0
        self._share = share
        self._order = list(claims)
        for name, claim in claims.items():
            stage = self._stage_of[name]
            weight = FOR_THE_CHANGE * claim / all_claims + (1 - FOR_THE_CHANGE) / len(claims)
            self._weights[stage] = self._weights.get(stage, 0.0) + weight

    def measure(self, accepted: Sequence[str], *, real: bool) -> None:
        """A stage leaves its unused time to the others, and a regression ends it after its stage. Raises Violated."""
        session = self._session
        for stage in [stage for stage in self._weights if stage.is_real == real]:
            began = session.spent()
            allowed = self._share * self._weights[stage] / sum(self._weights.values())
            stage.run([name for name in self._order if name in stage.scenarios], began + allowed, accepted)
            if stage.has_regression(accepted):
                return
            self._share -= min(allowed, session.spent() - began)
            del self._weights[stage]

    def _affected(self) -> list[str]:
        """Any difference in the other scenarios would be noise."""
        same = [name for name, lines in self._executed.items() if self._scope.is_confined and not lines]
        if same:
            some = f"{len(same)} of {count(len(self._stage_of), 'cost scenario')}"
            self._session.notes.append(f"{some} entered no changed function, and so were not measured")
        return [name for name in self._stage_of if name not in same]


def _library_scenarios(scope: Scope) -> list[AnyScenario]:
    """The library's scenarios that the change can affect, and that this machine can run."""

    def is_wanted(load: object) -> bool:
        if not isinstance(load, MeasureLibrary):
            return not why_no_virtual_time()
        return load.over_tcp or scope.can_affect(arms.CLUSTER.can_run)

    return [one for one in scenarios.LIBRARY if is_wanted(one.load)] if scope.is_in_library else []
