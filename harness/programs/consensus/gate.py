"""The service of a ``Consensus``: a request is answered when the first learner prints its value."""

from bisect import bisect_right
from collections.abc import Iterable
from statistics import fmean

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.consensus import gate_scope
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, record_of
from harness.programs.consensus.fault_model import planned_fault_model
from harness.programs.consensus.system import CATCH_UP, load_hook
from harness.regression.system.cost_names import AT_ENTRY, LAG, LOST, MEAN, SLOWEST
from harness.regression.system.service import (
    REMOVING_KINDS,
    Amounts,
    FaultLimits,
    Request,
    Return,
    Service,
    each_node_serves,
    removal,
)
from harness.systems.loading.from_plan import system_of
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Pace, Plan
from nemesis.targets.child_processes import CHILD
from nemesis.tolerance.fault_model import named_nodes

IN_FLIGHT_NS = 50 * MILLISECOND
"""Where no submission is known, a value that is learned this soon after a moment may have been chosen before it."""
LOSS = 0.05
AWAY_SHARE = 0.3
"""Under short faults, some node is away for this share of the run."""
DUPLICATES = 0.2


class ConsensusService(Service):
    load = {"clients": 1}  # noqa: RUF012
    uses_gate_plans = False
    counts_situations = True
    aspects = gate_scope.ASPECTS

    def __init__(self, plan: Plan, limits: FaultLimits | None = None) -> None:
        super().__init__(plan, limits)
        system = system_of(plan)
        declared = planned_fault_model(plan)
        self._model = replace(declared, kinds=declared.kinds.difference(self.limits.excluded))
        self._pace = plan.pace or Pace()
        self._is_single_decree = system.single_decree
        self._has_load = bool(load_hook(system))
        self._is_measured_under_faults = self._has_load and not system.single_decree and not self._model.is_one_program
        self._kind = next((kind for kind in REMOVING_KINDS if kind in self._model.kinds), "")
        self.lead_in_ns = 0 if self._has_load else (self._pace.start_ns + self._pace.script_ns) // 2

    def tolerates(self, kind: str) -> bool:
        return kind in self._model.kinds

    def own_limits(self) -> FaultLimits:
        return replace(super().own_limits(), most_restarted=len(self._restarted()))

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

    def kill_of(self, name: str) -> Fault | None:
        model = self._model
        if self._kind == "kill" or "kill" not in model.kinds or name not in model.nodes:
            return None
        return removal("kill", f"agent:{name}") if model.may_lose(model.role_of(name)) else None

    def to_kill(self, leader: str) -> list[str]:
        """One node of each role that can spare it."""
        model = self._model
        if not self._is_measured_under_faults or "kill" not in model.kinds:
            return []
        spared_last = (
            sorted(nodes, key=lambda node: node != leader)
            for role, nodes in model.roles.items()
            if model.may_lose(role)
        )
        return [nodes[-1] for nodes in spared_last]

    def restart_of_cluster(self) -> Fault | None:
        kind = next(filter(self.tolerates, ("power", "kill")), "")
        nodes = self._restarted()
        return removal(kind, named_nodes(nodes)) if kind and nodes and self._is_measured_under_faults else None

    def _restarted(self) -> list[str]:
        """As many of the nodes that restart as may be down at once."""
        model = self._model
        most = (node for role, nodes in model.roles.items() for node in nodes[: model.max_down.get(role)])
        return [node for node in most if node in model.restarting][: self.limits.most_restarted]

    def caught_up(self, case: Case, node: str, returned_ns: int) -> Return | None:
        record = record_of(case)
        learned = _Learned(record)
        if node not in self._model.restarting or node not in learned.by_node or CATCH_UP in record.declared.waived:
            return None
        own_ns = learned.by_node[node]
        decided = [key for key, time_ns in learned.first_ns.items() if time_ns < returned_ns]
        if not decided:
            return None
        if record.declared.skips_instances:  # it may print only the last of them, or a later one
            last_ns = max(learned.first_ns[key] for key in decided)
            return Return(min((own_ns[key] for key in own_ns if learned.first_ns[key] >= last_ns), default=None))
        return Return(max(own_ns[key] for key in decided) if all(key in own_ns for key in decided) else None)

    def served_again(self, case: Case, node: str, removed_ns: int, returned_ns: int) -> Return | None:
        """A new value that it took is learned, by itself if it learns. Other nodes only learn one, or vote."""
        if node not in self._model.restarting:
            return None
        record = record_of(case)
        learned = _Learned(record)
        names = list(record.declared.roles)
        fresh = [one for one in record.requests if one.time_ns >= returned_ns]
        takes_values = node in self._model.takers and each_node_serves(self.requests(case, removed_ns), removed_ns)
        if takes_values:
            fresh = [one for one in fresh if names[one.node] == node]
        times_ns: Iterable[int | None]
        if node in learned.by_node:
            times_ns = (learned.item_ns.get((node, one.value)) for one in fresh)
        elif takes_values:
            times_ns = (one.learned_ns for one in fresh)
        elif node in record.agents_like(record.steps("accepted")).values():
            times_ns = (
                one.time_ns for one in record.steps("accepted") if one.line.node == node and one.time_ns >= returned_ns
            )
        else:
            return None
        return Return(min((time_ns for time_ns in times_ns if time_ns is not None), default=None))

    def without_faults(self, case: Case) -> Amounts:
        record = record_of(case)
        learned = _Learned(record)
        duration_ns = case.plan.duration_ns
        lags_ns = [
            learned.last_ns[key] - time_ns for key, time_ns in learned.first_ns.items() if 0 <= time_ns < duration_ns
        ]
        names = list(record.declared.roles)
        latencies_ns = []
        for one in record.requests if self._has_load else ():
            learned_ns = learned.item_ns.get((names[one.node], one.value))
            if learned_ns is not None and 0 <= one.time_ns < duration_ns:
                latencies_ns.append(learned_ns - one.time_ns + one.redirected_ns)
        measured = {AT_ENTRY: latencies_ns, SLOWEST: lags_ns}
        return {name: {"": fmean(times_ns)} for name, times_ns in measured.items() if times_ns}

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
        if not self._is_measured_under_faults:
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

    def late_messages(self, duration_ns: int) -> list[Fault]:
        """Messages are late, out of order and duplicated throughout, and the last node stutters."""
        if not self._is_measured_under_faults:
            return []
        faults = [
            Fault("reorder", "all"),
            Fault("duplicate", "all", params={"probability": DUPLICATES}),
            Fault("stutter", f"agent:{self._model.nodes[-1]}"),
        ]
        tolerated = (fault for fault in faults if fault.kind in self._model.kinds)
        return [replace(fault, at_ns=0, duration_ns=duration_ns, scenario="gate") for fault in tolerated]

    def under_short_faults(self, case: Case) -> Amounts:
        record = record_of(case)
        requests = [one for one in record.requests if 0 <= one.time_ns < case.plan.duration_ns]
        latencies_ns = [one.learned_ns - one.time_ns for one in requests if one.learned_ns is not None]
        lost = {LOST: {"": 1 - len(latencies_ns) / max(1, len(requests))}}
        if not latencies_ns:  # a program that never retries may stop at the first lost message
            return lost
        return {MEAN: {"": fmean(latencies_ns)}} | _mean_lag(record) | lost


class _Learned:
    """When the learners first printed each decision. Without numbered instances, its value identifies it."""

    def __init__(self, record: ConsensusRecord) -> None:
        self.first_ns: dict[str, int] = {}
        self.last_ns: dict[str, int] = {}
        """By the slowest of the learners that have printed it."""
        self.by_node: dict[str, dict[str, int]] = {node: {} for node in record.learners.values()}
        self.item_ns: dict[tuple[str, str], int] = {}
        """By node and submitted value."""
        printed = set()
        for step in record.decisions:
            key = step.instance if record.has_numbered_instances else step.value
            self.first_ns.setdefault(key, step.time_ns)
            self.by_node[step.line.node].setdefault(key, step.time_ns)
            if (step.agent, key) not in printed:
                printed.add((step.agent, key))
                self.last_ns[key] = step.time_ns
            for item in record.items_of(step.value):
                self.item_ns.setdefault((step.line.node, item), step.time_ns)


def _own_requests(record: ConsensusRecord, removed_ns: int) -> list[Request]:
    """A program that makes its own values is taken to want another at each decision, and when the node is removed."""
    decided_ns = sorted(first.evidence.time_ns for first in record.values.first.values())
    requests = []
    for sent_ns in sorted([*decided_ns, removed_ns]):
        following = bisect_right(decided_ns, sent_ns + IN_FLIGHT_NS)
        requests.append(Request(sent_ns, "", decided_ns[following] if following < len(decided_ns) else None))
    return requests if decided_ns and decided_ns[-1] > removed_ns + IN_FLIGHT_NS else []


def _mean_lag(record: ConsensusRecord) -> Amounts:
    """How long after the first learner each learner printed an instance. Empty if they print no instances."""
    learned_ns: dict[tuple[str, str], int] = {}
    for step in record.decisions:
        if step.instance:
            learned_ns.setdefault((step.agent, step.instance), step.time_ns)
    first = record.values.first
    lags_ns = [time_ns - first[instance].evidence.time_ns for (_, instance), time_ns in learned_ns.items()]
    return {LAG: {"": fmean(lags_ns)}} if lags_ns else {}
