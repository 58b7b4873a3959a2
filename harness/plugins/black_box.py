"""The plug-in for any program that a ``System`` describes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from harness.plugins.contract import Plugin

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from harness.api.planning import TaskMaker
    from harness.checkers.case import Case
    from harness.record.results import CheckResult
    from harness.regression.measure import Measured
    from harness.runs.run import Procedure
    from harness.search.runner import Runner
    from nemesis.plan import Plan, SystemUsed


class BlackBoxPlugin(Plugin):
    deployments = ("system", "maelstrom")
    chained_faults = True

    def handles(self, plan: Plan) -> bool:
        return plan.system is not None

    def system(self, plan: Plan) -> SystemUsed:
        assert plan.system is not None
        return plan.system

    def tasks(self, system: str | SystemUsed, given: dict[str, Any], backend: str | None, simulated: bool) -> TaskMaker:
        from harness.api.planning import black_box_tasks

        return black_box_tasks(system, given, backend, simulated)

    def with_options(self, plan: Plan, given: dict[str, Any], note: Callable[[str], None]) -> Plan:
        from harness.api.planning import check_black_box_options

        check_black_box_options(plan, given, note)
        return plan

    def warnings(self, plan: Plan) -> Iterable[str]:
        from harness.systems.hooks import misspelt_hooks
        from harness.systems.resolve import system_of

        return misspelt_hooks(system_of(plan))

    def procedure(self) -> type[Procedure]:
        from harness.runs.black_box import BlackBoxProcedure

        return BlackBoxProcedure

    def runner(self, backend: str) -> Runner:
        from harness.search.recorded_runner import RecordedRunner

        return RecordedRunner(backend)

    def measure(self, plan: Plan) -> Measured:
        from harness.regression.measure import measure_recorded

        return measure_recorded(plan)

    def check(self, case: Case) -> Sequence[CheckResult]:
        from harness.checkers.registry import check_black_box

        return check_black_box(case)
