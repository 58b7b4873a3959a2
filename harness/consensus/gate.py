"""The service of a ``Consensus``: a request is answered when the first learner prints its value."""

from bisect import bisect_right
from statistics import fmean

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.consensus.checkers.printed_record import ConsensusRecord, record_of
from harness.consensus.fault_model import planned_fault_model
from harness.consensus.system import Consensus, load_hook
from harness.regression.system.costs import LAG, LOST, MEAN
from harness.regression.system.service import REMOVING_KINDS, Amounts, Request, Service, removal
from harness.systems.loading.from_plan import system_of
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Pace, Plan
from nemesis.targets.child_processes import CHILD

IN_FLIGHT_NS = 50 * MILLISECOND
"""Where no submission is known, a value that is learned this soon after a moment may have been chosen before it."""
LOSS = 0.05
AWAY_SHARE = 0.3
"""Under short faults, some node is away for this share of the run."""


class ConsensusService(Service):
    load = {"clients": 1}  # noqa: RUF012
    uses_gate_plans = False

    def __init__(self, plan: Plan) -> None:
        super().__init__(plan)
        system = system_of(plan)
        assert isinstance(system, Consensus)
        self._model = planned_fault_model(plan)
        self._pace = plan.pace or Pace()
        self._is_single_decree = system.single_decree
        self._has_load = bool(load_hook(system))
        self._kind = next((kind for kind in REMOVING_KINDS if kind in self._model.kinds), "")
        self.lead_in_ns = 0 if self._has_load else (self._pace.start_ns + self._pace.script_ns) // 2

    def removals(self) -> dict[str, Fault]:
        model = self._model
        if self._is_single_decree or not self._kind:
            return {}
        if model.is_one_program:
            numbers = range(1, self._pace.forked + 1) if "pause" in model.kinds else ()
            return {f"process {number}": removal("pause", "all", f"{CHILD}{number}") for number in numbers}
        nodes = [node for node in model.nodes if self._may_remove(model.role_of(node))]
        nodes.sort(key=lambda node: node not in model.takers)
        return {node: removal(self._kind, f"agent:{node}") for node in nodes}

    def _may_remove(self, role: str) -> bool:
        return self._model.may_lose(role) if self._kind == "kill" else bool(self._model.spare(role))

    def requests(self, case: Case, removed_ns: int) -> list[Request]:
        record = record_of(case)
        if not self._has_load:
            return _own_requests(record, removed_ns)
        names = list(record.declared.roles)
        requests = []
        for one in record.requests:
            requests += [Request(time_ns, names[node], None) for time_ns, node in one.refusals]
            requests.append(Request(one.time_ns, names[one.node], one.learned_ns))
        return sorted(requests, key=lambda request: request.sent_ns)

    def short_faults(self, duration_ns: int) -> list[Fault]:
        """Some messages are lost throughout, and the last node of each role is away once."""
        model = self._model
        if self._is_single_decree or not self._has_load or model.is_one_program:
            return []
        faults = []
        if "drop" in model.kinds:
            faults.append(
                Fault("drop", "all", 0, duration_ns=duration_ns, params={"probability": LOSS}, scenario="gate")
            )
        kind = next((kind for kind in ("partition", "pause") if kind in model.kinds), "")
        turn_ns = duration_ns // (len(model.roles) + 1)
        away_ns = int(AWAY_SHARE * duration_ns / len(model.roles))
        for turn, nodes in enumerate(model.roles.values() if kind else ()):
            at_ns = turn * turn_ns + turn_ns // 2
            faults.append(replace(removal(kind, f"agent:{nodes[-1]}"), at_ns=at_ns, duration_ns=away_ns))
        return faults

    def under_short_faults(self, case: Case) -> Amounts:
        record = record_of(case)
        requests = [one for one in record.requests if 0 <= one.time_ns < case.plan.duration_ns]
        latencies_ns = [one.learned_ns - one.time_ns for one in requests if one.learned_ns is not None]
        lost = {LOST: {"": 1 - len(latencies_ns) / max(1, len(requests))}}
        if not latencies_ns:  # a program that never retries may stop at the first lost message
            return lost
        return {MEAN: {"": fmean(latencies_ns)}, LAG: {"": _mean_lag_ns(record)}} | lost


def _own_requests(record: ConsensusRecord, removed_ns: int) -> list[Request]:
    """A program that makes its own values is taken to want another at each decision, and when the node is removed."""
    decided_ns = sorted(first.evidence.time_ns for first in record.values.first.values())
    requests = []
    for sent_ns in sorted([*decided_ns, removed_ns]):
        following = bisect_right(decided_ns, sent_ns + IN_FLIGHT_NS)
        requests.append(Request(sent_ns, "", decided_ns[following] if following < len(decided_ns) else None))
    return requests if decided_ns and decided_ns[-1] > removed_ns + IN_FLIGHT_NS else []


def _mean_lag_ns(record: ConsensusRecord) -> float:
    """How long after the first learner each learner printed an instance."""
    learned_ns: dict[tuple[str, str], int] = {}
    for step in record.decisions:
        if step.instance:
            learned_ns.setdefault((step.agent, step.instance), step.time_ns)
    first = record.values.first
    return fmean([time_ns - first[instance].evidence.time_ns for (_, instance), time_ns in learned_ns.items()] or [0])
