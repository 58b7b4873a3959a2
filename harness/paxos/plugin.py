"""The built-in Paxos as a plug-in: the one object through which generic code reaches this package."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from harness.paxos.strategy_table import STRATEGIES
from harness.plugins.contract import Plugin

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from harness.api.planning import TaskMaker
    from harness.backends.contract import Backend
    from harness.backends.entry import BackendEntry
    from harness.checkers.case import Case
    from harness.record.results import CheckResult, Results
    from harness.regression.measure import Measured
    from harness.runs.run import Procedure
    from harness.search.runner import Runner
    from nemesis.plan import Plan, SystemUsed


NAME = "multi-paxos"


class PaxosPlugin(Plugin):
    deployments = ("collapsed", "classic")
    traces_protocol = True
    has_simulator = True
    has_planted_bugs = True
    sends_malformed_requests = True
    history_model = NAME
    strategies = STRATEGIES
    strategy_package = f"{__package__}.strategies"

    def handles(self, plan: Plan) -> bool:
        return plan.system is None

    def system(self, plan: Plan) -> SystemUsed:
        from nemesis.plan import SystemUsed

        return SystemUsed(NAME)

    def title(self, plan: Plan) -> str:
        return plan.cluster.deployment

    def tasks(self, system: str | SystemUsed, given: dict[str, Any], backend: str | None, simulated: bool) -> TaskMaker:
        from harness.paxos.planning import tasks

        return tasks(given, simulated)

    def with_options(self, plan: Plan, given: dict[str, Any], note: Callable[[str], None]) -> Plan:
        from harness.paxos.planning import with_options

        return with_options(plan, given, note)

    def backends(self) -> Sequence[BackendEntry]:
        from harness.backends.entry import BackendEntry

        return (
            BackendEntry(
                "processes",
                "the built-in Paxos as processes, in real time",
                _process_backend,
                self.deployments,
                old_name="free",
            ),
            BackendEntry(
                "simulator",
                "the built-in Paxos in one process, in virtual time",
                "",
                self.deployments,
                deterministic=True,
                own_loop=_record_simulated,
                old_name="simulated",
            ),
            BackendEntry(
                "lockstep",
                "the built-in Paxos as processes driven by the simulator",
                "",
                self.deployments,
                deterministic=True,
                own_loop=_record_in_lockstep,
            ),
        )

    def procedure(self) -> type[Procedure]:
        from harness.paxos.procedure import PaxosProcedure

        return PaxosProcedure

    def runner(self, backend: str) -> Runner:
        from harness.paxos.runners import RUNNERS

        return RUNNERS[backend](backend)

    def measure(self, plan: Plan) -> Measured:
        from harness.paxos.measure import measure_simulated

        return measure_simulated(plan)

    def check(self, case: Case) -> Sequence[CheckResult]:
        from harness.paxos.checkers.registry import check_all

        return check_all(case)

    def counts(self, case: Case) -> Mapping[str, Any]:
        from harness.paxos.checkers.registry import counts

        return counts(case)

    def excused_calls(self, case: Case) -> frozenset[int]:
        from harness.paxos.checkers.memory_damage import excused_calls

        return excused_calls(case)

    def coverage_points(self) -> dict[str, str]:
        from harness.paxos.oracles.situations import SITUATIONS

        return SITUATIONS


def _process_backend() -> type[Backend]:
    from harness.paxos.backends.real.backend import ProcessesBackend

    return ProcessesBackend


def _record_simulated(plan: Plan, directory: Path) -> Results:
    from harness.paxos.simulated_run import write_simulated_run

    return write_simulated_run(plan, directory)


def _record_in_lockstep(plan: Plan, directory: Path) -> Results:
    from harness.paxos.simulated_run import write_lockstep_run

    return write_lockstep_run(plan, directory)
