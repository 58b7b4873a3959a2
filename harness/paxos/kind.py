"""The built-in Paxos as a kind of system."""

from collections.abc import Callable, Iterable, Mapping, Sequence
lazy from pathlib import Path

from harness.system_kind import PAXOS_DEPLOYMENTS, Options, SystemKind
lazy from harness.api.explaining import explain_in_report
lazy from harness.api.listener import Listener
lazy from harness.api.planning import TaskMaker
lazy from harness.checkers.case import Case
lazy from harness.checkers.outages.attribution import Witness
lazy from harness.checkers.properties import Demands
lazy from harness.checkers.recorded import availability, missed_targets
lazy from harness.failures.explaining.explain import Progress
lazy from harness.failures.reproducing.runner import Runner
lazy from harness.paxos import explaining, measure, planning, runners
lazy from harness.paxos.checkers import memory_damage, registry
lazy from harness.paxos.checkers.demands import paxos_demands
lazy from harness.paxos.checkers.outage_witness import PaxosWitness
lazy from harness.paxos.procedure import PaxosProcedure
lazy from harness.paxos.strategies import catalogue
lazy from harness.record.explanation import Explanation
lazy from harness.record.fault_reach import NodeEvent
lazy from harness.record.results import CheckResult, Results
lazy from harness.regression.measure import Measured
lazy from harness.runs.result import RunResult
lazy from harness.runs.run import ProcedureClass
lazy from harness.runs.workers.pool import WORKER_BYTES
lazy from harness.runs.workers.transfer import code_hash
lazy from nemesis.faults import Fault
lazy from nemesis.plan import Plan, SystemUsed, clock_range, data, episode_validation, validation
lazy from nemesis.plan.reproducer import Symptom
lazy from nemesis.strategy import Strategy


class BuiltInPaxos(SystemKind):
    """It is tested when the user names no system. Its nodes trace each step, and it has a simulator of its own."""

    name = "multi-paxos"
    deployments = PAXOS_DEPLOYMENTS
    inapplicable_faults = ("clients", "lifecycle", "simulation", "corrupt/truncated", "corrupt/misdirected")
    weak_reads = ("local-read",)
    history_model = "multi-paxos"

    def members(self, cluster: data.Cluster) -> validation.Members:
        if cluster.deployment == "collapsed":
            return [(f"r{number}", "replica") for number in range(cluster.nodes + cluster.spares)]
        counts = {"proposer": cluster.proposers, "acceptor": cluster.acceptors, "learner": cluster.learners}
        return [(f"{role[0]}{number}", role) for role, count in counts.items() for number in range(count)]

    def cluster_of(self, deployment: data.Deployment, nodes: int, base: data.Cluster | None) -> data.Cluster:
        if deployment == "classic":
            return data.Cluster(deployment="classic", proposers=2, acceptors=nodes, learners=2)
        return super().cluster_of(deployment, nodes, base)

    def plan_problems(self, plan: Plan, members: validation.Members) -> Iterable[str]:
        return validation.clockless_plan_problems(plan, members)

    def fault_problems(self, where: str, fault: Fault) -> Iterable[str]:
        if fault.until is not None or fault.from_ns is not None:
            yield (
                f"{where}: until and from_ns need a plan with a system; for the built-in Paxos, use a trigger on one of "
                "its protocol steps"
            )
        yield from episode_validation.without_printed_steps(where, fault)

    def trigger_problems(self, where: str, trigger: str) -> Iterable[str]:
        return validation.unobservable_in_paxos(where, trigger)

    def clock_limits(self, plan: Plan) -> list[clock_range.Limit]:
        return clock_range.limits_without_date()

    def built_in_code(self) -> str:
        return code_hash()

    def tasks(self, named: str | SystemUsed, given: Options, backend: str | None, simulated: bool) -> TaskMaker:
        return planning.tasks(named, given, backend, simulated)

    def with_options(self, plan: Plan, given: Options, note: Callable[[str], None]) -> Plan:
        return planning.with_options(plan, given, note)

    def steady_plan(self, named: str | SystemUsed, given: Options) -> Plan:
        return planning.steady_plan(named, given)

    def strategies(self) -> Sequence[Strategy]:
        return catalogue.FOR_BUILT_IN_PAXOS

    def on_guessed_links(self, faults: list[Fault], scenario: str) -> list[Fault]:
        """Its roles tell which links it uses, so each fault must have an effect."""
        return faults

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

    def node_events(self, case: Case) -> Iterable[NodeEvent]:
        return availability.traced_events(case)

    def elections_ns(self, case: Case) -> list[int]:
        return [event.time_ns for trace in case.trace.values() for event in trace.of_kinds("leader")]

    def leader_advice(self, seen: missed_targets.LeaderEvidence) -> str:
        return missed_targets.WAIT_FOR_LEADER

    def counts(self, case: Case) -> Mapping[str, object]:
        return registry.counts(case)

    def excused_calls(self, case: Case) -> frozenset[int]:
        return memory_damage.excused_calls(case)

    def explain(self, plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Progress) -> Explanation:
        return explaining.explain_paxos(plan, run, symptom, scratch, progress)

    def can_show_run(self, results: Results) -> bool:
        return True

    def explain_at_once(self, result: RunResult, listener: Listener) -> None:
        explain_in_report(result, listener)

    def measure(self, plan: Plan) -> Measured:
        return measure.measure_simulated(plan)

    def worker_bytes(self) -> int:
        return WORKER_BYTES


BUILT_IN_PAXOS = BuiltInPaxos()
