"""Find faults that may not have hit the nodes that the plan names.

The scheduler records when it knew no leader. That its leader was out of date shows only later in the record.
"""

from functools import cached_property
from typing import NamedTuple

from harness.checkers.case import Case
from harness.programs.checks.facts import declared, notes
from harness.record.results import FaultResult
from harness.system_kind import kind_for
from nemesis.faults import KINDS, Fault, ignores_target
from nemesis.faults.evidence import LEADER
from nemesis.plan import SECOND, Plan
from nemesis.targets.aliases import uses_aliases
from nemesis.triggers.election_events import winner_events

NOTICED_NS = SECOND // 2
"""The time that polling may take to notice that a leader has lost its role."""
WAIT_FOR_LEADER = 'start it later, or give it "trigger": "leader" and "target": "it"'


class LeaderEvidence(NamedTuple):
    """How a run could know its leader."""

    is_polled: bool
    is_logged: bool
    has_pattern: bool
    """Whether the system file says how a node logs its election."""


class Election(NamedTuple):
    time_ns: int
    """On the record's clock."""
    node: str


def is_generated(plan: Plan, fault: Fault) -> bool:
    return bool(plan.strategy or fault.scenario)


class MissedTargets:
    def __init__(self, case: Case) -> None:
        self._case = case
        self._polled = [Election(row.time_ns, node) for row in notes(case, "leader") for node in row.targets]

    @cached_property
    def _patterns(self) -> list[str]:
        return list(winner_events(declared(self._case).log_events).values())

    @cached_property
    def _logged(self) -> list[Election]:
        lines = (line for pattern in self._patterns for line, _ in self._case.logs.search(pattern))
        return sorted(Election(self._case.started_ns + line.time_ns, line.node) for line in lines)

    def why(self, result: FaultResult) -> str:
        """Why the fault missed, although the scheduler has not recorded that; empty if nothing shows a miss."""
        plan = self._case.plan
        fault = plan.faults[result.index]
        if result.begin_ns is None:
            return ""
        names_nodes = fault.target not in ("one", "all", "minority", "majority")
        if ignores_target(fault) and names_nodes and not is_generated(plan, fault):
            return f"the shape {fault.params['shape']} splits the nodes at random"
        if LEADER not in result.evidence:
            return ""
        chosen_ns = result.begin_ns
        if fault.from_ns is not None and uses_aliases(fault):
            chosen_ns = min(chosen_ns, self._case.started_ns + fault.from_ns)
        return self._why_stale(result.evidence[LEADER], chosen_ns)

    def _why_stale(self, leader: str, chosen_ns: int) -> str:
        """A polled leader was out of date if another one was named next, for a reason that predates the fault."""
        named_ns = [one.time_ns for one in self._polled if one.node == leader and one.time_ns <= chosen_ns]
        successor = next((one.node for one in self._polled if one.time_ns > chosen_ns), leader)
        if not named_ns or successor == leader:
            return ""
        winners = [one.node for one in self._logged if named_ns[-1] < one.time_ns < chosen_ns]
        if winners and winners[-1] == successor:
            return f"leader() still named {leader}, but {successor} had already logged its election"
        if self._went_down(leader, max(named_ns[-1], chosen_ns - NOTICED_NS), chosen_ns):
            return f"leader() still named {leader}, which had just been restarted, and {successor} led next"
        return ""

    def _went_down(self, node: str, since_ns: int, until_ns: int) -> bool:
        begins = (row for row in self._case.faults if row.edge == "begin" and since_ns < row.time_ns < until_ns)
        kinds = (row.kind for row in begins if node in row.targets and "process" not in row.evidence)
        return any(kind in KINDS and KINDS[kind].leaves == "down" for kind in kinds)

    def advice(self, fault: Fault) -> str:
        """How to make a fault that has missed hit its target."""
        plan = self._case.plan
        if ignores_target(fault):
            return "use the shape isolate or one_way, or leave out the target"
        seen = LeaderEvidence(bool(self._polled), bool(self._logged), bool(self._patterns))
        return kind_for(plan).leader_advice(seen)
