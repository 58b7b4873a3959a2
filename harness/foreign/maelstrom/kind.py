"""A program that speaks the Maelstrom protocol, as a kind of system."""

from collections.abc import Sequence

from harness.programs.kind import AnyProgram
lazy from harness.checkers import registry
lazy from harness.checkers.case import Case
lazy from harness.checkers.recorded import missed_targets
lazy from harness.foreign.maelstrom import protocol
lazy from harness.record.results import CheckResult
lazy from harness.workloads.workload import Workload


class MaelstromProgram(AnyProgram):
    """Its nodes exchange lines of JSON through the harness, and its workloads keep Maelstrom's rules."""

    deployments = ("maelstrom",)
    first_node_number = 0
    extends_workloads = False

    def reads_may_lag(self, workload: type[Workload]) -> bool:
        return False

    def check(self, case: Case) -> Sequence[CheckResult]:
        return registry.check_black_box(case, more=[protocol])

    def leader_advice(self, seen: missed_targets.LeaderEvidence) -> str:
        return "Maelstrom nodes do not report a leader, so use the target one or agent:NAME"


MAELSTROM = MaelstromProgram()
