"""Finds out which cost scenarios execute the change, and gives them the time.

Scenarios in the simulator, on real processes and on the library are measured apart, so that they do not disturb each other.
A complete gate measures them all. One with a budget begins with those that execute the rarest changed lines.
"""

import math
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, zip_longest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.paxos.gate import arms, scenarios
from harness.paxos.gate.costs import AnyScenario, CostStage
from harness.paxos.gate.search import Search
from harness.paxos.gate.session import Session
from harness.paxos.gate.sources import Scope
from harness.paxos.meters.requests import Failed, MeasureLibrary
from harness.regression.ranking import claims_of
from harness.regression.samples import Cost
from harness.text.plurals import count

FOR_THE_CHANGE = 0.5
"""This share of the time follows the changed lines, and the rest the number of scenarios."""
PROBES_TO_GENERALIZE = 4
"""If so many scenarios all execute the change, the others are measured without a probe."""


class CostSchedule:
    def __init__(self, session: Session, scope: Scope, search: Search) -> None:
        self._session = session
        self._scope = scope
        self._search = search
        simulated = scenarios.simulated_in_order(session.seed) if scope.can_affect(arms.SIMULATOR.can_run) else []
        self.stages = [CostStage(session, simulated, scenarios.SIMULATED_COSTS)]
        self._left_out: list[str] = []
        """The scenarios that may execute the change, but that this machine or any budget rules out."""
        if session.base is not None:
            # Real processes call the protocol in their own way, so any change to it can affect their costs alone.
            real = scenarios.REAL if scope.can_affect(arms.PROCESSES.can_run) else ()
            self._add_real_stage(real, scenarios.REAL_COSTS, is_wanted=True)
            wants_library = session.is_complete or scope.is_in_library
            self._add_real_stage(_library_scenarios(scope), scenarios.LIBRARY_COSTS, is_wanted=wants_library)
        self._stage_of = {name: stage for stage in self.stages for name in stage.scenarios}
        self._executed: dict[str, frozenset[int]] = {}
        self._order: list[str] = []
        self._weights: dict[CostStage, float] = {}
        self._share = 0.0
        self.skipped: list[str] = []
        self._unfinished: list[str] = []

    def _add_real_stage(self, offered: Sequence[AnyScenario], costs: Sequence[Cost], *, is_wanted: bool) -> None:
        taken = [one for one in offered if is_wanted and _runs_on_this_machine(one)]
        self._left_out += [one.name for one in offered if one not in taken]
        self.stages.append(CostStage(self._session, taken, costs, real=True))

    def probe(self, until: float) -> None:
        """Run each scenario once with the probes, until that share of the budget is spent. Raises Violated."""
        session = self._session
        if session.base is None or not self._scope.lines:
            return
        if session.is_complete:
            for stage in self.stages:
                self._probe(self._worth_probing(stage))
        else:
            in_turns = chain.from_iterable(zip_longest(*(stage.scenarios for stage in self.stages)))
            self._probe(session.until(until, filter(None, in_turns)))

    def _worth_probing(self, stage: CostStage) -> Iterator[str]:
        """In real time a probe checks nothing. It only pays if it may show that a scenario need not be measured."""
        for name in stage.scenarios:
            is_everywhere = len(self._executed) >= PROBES_TO_GENERALIZE and all(self._executed.values())
            if not stage.is_real or (self._scope.is_confined and not is_everywhere):
                yield name

    def _probe(self, begun: Iterable[str]) -> None:
        session = self._session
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
            until = math.inf if session.is_complete and session.base else began + allowed
            stage.run([name for name in self._order if name in stage.scenarios], until, accepted)
            if stage.has_regression(accepted):
                return
            self._share -= min(allowed, session.spent() - began)
            del self._weights[stage]

    @property
    def unknown(self) -> list[str]:
        """What keeps the gate from passing."""
        return [sentence for stage in self.stages for sentence in stage.unknown] or list(self._unfinished)

    def conclude(self) -> None:
        """Say which scenarios were not measured, although they may execute the change."""
        unmeasured = [name for name in self._order if not self._stage_of[name].has_measured(name)]
        if self._session.base is None:
            self.skipped.append("the comparison of costs")
        elif names := [*unmeasured, *self._left_out]:
            self.skipped.append(f"{len(names)} of {count(len(self._order) + len(self._left_out), 'cost scenario')}")
            self._session.notes.append(f"skipped cost scenarios: {'; '.join(names)}")
            if unmeasured and self._session.is_complete:
                self._unfinished.append(f"the cost scenario {unmeasured[0]!r} was not measured")

    def _affected(self) -> list[str]:
        """Any difference in the other scenarios would be noise."""
        same = [name for name, lines in self._executed.items() if self._scope.is_confined and not lines]
        if same:
            some = f"{len(same)} of {count(len(self._stage_of), 'cost scenario')}"
            self._session.notes.append(f"{some} entered no changed function, and so were not measured")
        return [name for name in self._stage_of if name not in same]


def _library_scenarios(scope: Scope) -> list[AnyScenario]:
    """The library's scenarios that the change can affect."""

    def arm_of(load: object) -> arms.Arm:
        return arms.CLUSTER if isinstance(load, MeasureLibrary) and not load.over_tcp else arms.TCP

    return [one for one in scenarios.LIBRARY if scope.can_affect(arm_of(one.load).can_run)]


def _runs_on_this_machine(scenario: AnyScenario) -> bool:
    if isinstance(scenario, scenarios.LibraryScenario) and not isinstance(scenario.load, MeasureLibrary):
        return not why_no_virtual_time()
    return sys.platform == "linux"
