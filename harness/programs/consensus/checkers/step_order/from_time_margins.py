"""The uncertainty about a run whose order was not observed, such as one in real time.

Each line may be a *margin* of running time apart from its step. An agent's own lines are in order, unless they are so
close that their steps may have overlapped.
"""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import node_of
from harness.programs.consensus.checkers.crashed_agents import crash_times, killed_children
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.programs.consensus.checkers.step_order.uncertainty import Gap, Uncertainty
from harness.record.file_operations import FILE, read_file_operations
from harness.record.periods import Period, merged
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.plan import MILLISECOND, SECOND

VIRTUAL_MARGIN_NS = 50 * MILLISECOND
REAL_MARGIN_NS = 2 * SECOND
OVERLAP_NS = 50 * MILLISECOND


class MarginUncertainty(Uncertainty):
    def __init__(self, case: Case, agents: dict[str, str], steps: list[Step]) -> None:
        """``agents``: agent -> node."""
        super().__init__(record_of(case))
        self._margin_ns = REAL_MARGIN_NS if self._record.declared.is_real_time else VIRTUAL_MARGIN_NS
        self._holds = _holds(case)
        self._nodes = agents
        self._crashes_ns: dict[str, list[int]] = {}
        """Only for the agents that have come back. The others cannot act as if they had forgotten a step."""
        self._gaps: dict[str, list[Gap]] = {}
        stores_ns = _store_times(case) if (case.run.directory / FILE).exists() else None
        first_step_ns = min((step.time_ns for step in steps), default=0)
        for agent, node in agents.items():
            lines = [step.line for step in steps if step.agent == agent]
            crashes_ns = [*crash_times(case, node, lines), case.ended_ns - case.started_ns]
            is_respawned = bool(lines) and lines[-1].time_ns > crashes_ns[0]
            if is_respawned or any(file.incarnation > 1 for file in case.logs.files if file.node == node):
                self._crashes_ns[agent] = crashes_ns
            printed_ns = sorted([first_step_ns, *(line.time_ns for line in lines)])
            self._gaps[agent] = [
                Gap(
                    known_ns=self._margin_start_ns(node, crash_ns),
                    until_ns=crash_ns + self._margin_ns,
                    needs_request=stores_ns is not None and self._is_idle(node, crash_ns, stores_ns[node], printed_ns),
                )
                for crash_ns in crashes_ns
            ]
            if killed_children(case, node) and not any(line.pid for line in lines):
                self._gaps[agent] += self._gaps_of_dead_printer(node, crashes_ns, printed_ns[-1])

    def earliest_ns(self, step: Step) -> float:
        return self._margin_start_ns(step.line.node, step.time_ns)

    def precedes(self, first: Step, second: Step) -> bool:
        if not super().precedes(first, second):
            return False
        if first.line.incarnation != second.line.incarnation:
            return True
        return first.time_ns < self._ran_since_ns(second.line.node, second.time_ns, OVERLAP_NS)

    def may_be_lost(self, step: Step) -> bool:
        from_ns = step.time_ns - self._margin_ns  # in real time, the last line is stamped after the kill
        return any(
            from_ns <= crash_ns and self._margin_start_ns(step.line.node, crash_ns) <= step.time_ns
            for crash_ns in self._crashes_ns.get(step.agent, ())
        )

    def gaps(self, agent: str) -> Sequence[Gap]:
        return self._gaps[agent]

    def _margin_start_ns(self, node: str, time_ns: int) -> int:
        return self._ran_since_ns(node, time_ns, self._margin_ns)

    def _ran_since_ns(self, node: str, time_ns: int, duration_ns: int) -> int:
        """From then until this time, the node has certainly run for so long."""
        start_ns = time_ns - duration_ns
        for from_ns, until_ns in reversed(self._holds.get(node, ())):
            if until_ns >= start_ns and from_ns < time_ns:
                start_ns -= min(until_ns, time_ns) - from_ns
        return start_ns

    def _is_idle(self, node: str, crash_ns: int, stores_ns: list[int], printed_ns: list[int]) -> bool:
        """With group commit, a step may be written long before it is synced and printed."""
        stored_ns = _last_up_to(stores_ns, crash_ns)
        is_unprinted = stored_ns > max(printed_ns[0], _last_up_to(printed_ns, crash_ns))
        return stored_ns < self._margin_start_ns(node, crash_ns) and not is_unprinted

    def _gaps_of_dead_printer(self, node: str, crashes_ns: list[int], last_line_ns: int) -> list[Gap]:
        """The child that was killed may have printed for the agent, which has then gone on in silence."""
        later_ns = (crash_ns for crash_ns in crashes_ns if crash_ns + self._margin_ns >= last_line_ns)
        return [Gap(self._margin_start_ns(node, crash_ns), math.inf, has_replied=True) for crash_ns in later_ns]


def _holds(case: Case) -> dict[str, list[Period]]:
    """Node -> the disjoint periods in which it may have stood still, in order."""
    holds: dict[str, list[Period]] = defaultdict(list)
    for fault in Recording(case).faults:
        if KINDS[fault.kind].device != "link" and not has_trait(fault.kind, Trait.CRASHES):
            for target in fault.nodes:
                holds[node_of(target)].append((fault.start_ns, fault.end_ns))
    return {node: merged(periods) for node, periods in holds.items()}


def _store_times(case: Case) -> dict[str, list[int]]:
    """Node -> when it has changed or synced a file, in order."""
    times_ns: dict[str, list[int]] = defaultdict(list)
    for operation in sorted(read_file_operations(case.run.directory)):
        times_ns[node_of(operation.node)].append(operation.time_ns - case.started_ns)
    return times_ns


def _last_up_to(times_ns: list[int], limit_ns: int) -> float:
    position = bisect_right(times_ns, limit_ns)
    return times_ns[position - 1] if position else -math.inf
