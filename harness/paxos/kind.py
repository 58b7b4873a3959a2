"""The built-in Paxos as a kind of system."""

from collections.abc import Callable, Mapping, Sequence
lazy from pathlib import Path

from harness.system_kind import Options, SystemKind
lazy from harness.api.planning import TaskMaker
lazy from harness.checkers.case import Case
lazy from harness.checkers.outages.attribution import Witness
lazy from harness.checkers.properties import Demands
lazy from harness.failures.explaining.explain import Progress
lazy from harness.failures.reproducing.runner import Runner
lazy from harness.paxos import explaining, measure, planning, runners
lazy from harness.paxos.checkers import memory_damage, registry
lazy from harness.paxos.checkers.demands import paxos_demands
lazy from harness.paxos.checkers.outage_witness import PaxosWitness
lazy from harness.paxos.procedure import PaxosProcedure
lazy from harness.paxos.strategies import catalogue
lazy from harness.record.explanation import Explanation
lazy from harness.record.results import CheckResult
lazy from harness.regression.measure import Measured
lazy from harness.runs.run import ProcedureClass
lazy from nemesis.plan import Plan, SystemUsed
lazy from nemesis.plan.reproducer import Symptom
lazy from nemesis.strategy import Strategy


class BuiltInPaxos(SystemKind):
    """It is tested when the user names no system. Its nodes trace each step, and it has a simulator of its own."""

    name = "multi-paxos"
    deployments = ("collapsed", "classic")
    inapplicable_faults = ("clients", "lifecycle", "simulation", "corrupt/truncated", "corrupt/misdirected")
    weak_reads = ("local-read",)
    history_model = "multi-paxos"
    traces_protocol = True
    has_simulator = True
    has_planted_bugs = True
    sends_malformed_requests = True

    def tasks(self, named: str | SystemUsed, given: Options, backend: str | None, simulated: bool) -> TaskMaker:
        return planning.tasks(named, given, backend, simulated)

    def with_options(self, plan: Plan, given: Options, note: Callable[[str], None]) -> Plan:
        return planning.with_options(plan, given, note)

    def steady_plan(self, named: str | SystemUsed, given: Options) -> Plan:
        return planning.steady_plan(named, given)

    def strategies(self) -> Sequence[Strategy]:
        return catalogue.FOR_BUILT_IN_PAXOS

    def procedure(self) -> ProcedureClass:
        return PaxosProcedure

    def runner(self, backend: str) -> Runner:
        return runners.make_runner(backend)

    def check(self, case: Case) -> Sequence[CheckResult]:
        return registry.check_all(case)

    def demands(self, case: Case) -> Demands:
        return paxos_demands(case)

    def outage_witness(self, case: Case) -> Witness:
        return PaxosWitness(case)

    def counts(self, case: Case) -> Mapping[str, object]:
        return registry.counts(case)

    def excused_calls(self, case: Case) -> frozenset[int]:
        return memory_damage.excused_calls(case)

    def explain(self, plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Progress) -> Explanation:
        return explaining.explain_paxos(plan, run, symptom, scratch, progress)

    def measure(self, plan: Plan) -> Measured:
        return measure.measure_simulated(plan)


BUILT_IN_PAXOS = BuiltInPaxos()
