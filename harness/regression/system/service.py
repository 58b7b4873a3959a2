"""What the gate needs to know about a kind of system in order to measure it under faults. See ``SystemKind``."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from harness.checkers.case import Case
from harness.record.service_level import attempts_in
from harness.regression.system.scope import system_members
from harness.regression.system.scope.aspects import Aspect
from harness.runs.opened_files import planned_cluster
from harness.systems.loading.from_plan import system_of, tolerates
from harness.systems.loading.hooks import MAX_NODES, trusted_names
from harness.systems.system import Node, defines_leader
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.tolerance.fault_model import USUAL_KINDS

Amounts = dict[str, dict[str, float]]
"""A ``Sample`` that can be stored."""
REMOVING_KINDS = ("pause", "partition", "kill")
"""The first that a system tolerates is used. After a kill, a closed connection may spare the others their timeout."""
CLIENTS = 32
"""So many that some are still free while the others wait for their timeouts."""


class Request(NamedTuple):
    """Times count from the start of the load."""

    sent_ns: int
    node: str
    """Empty if it is unknown."""
    answered_ns: int | None


class FaultLimits(msgspec.Struct, frozen=True):
    """What the measurements leave out, so that a side which tolerates more faults does not look slower for it."""

    excluded: tuple[str, ...] = ()
    most_restarted: int = MAX_NODES
    """In the scenario `cluster restart`."""

    def shared_with(self, other: FaultLimits) -> FaultLimits:
        excluded = tuple(sorted({*self.excluded, *other.excluded}))
        return FaultLimits(excluded, min(self.most_restarted, other.most_restarted))


class Return(NamedTuple):
    """When a restarted node reached some state, counted from the start of the load."""

    reached_ns: int | None
    """None if the run ended first."""


class Service:
    """A ``System``, as its clients see it. ``plan`` is the first of its search."""

    load: dict[str, object] = {"clients": CLIENTS, "pinned": True}  # noqa: RUF012
    lead_in_ns = 0
    """How long a run must last before it shows the usual waits, if more load does not bring that about."""
    uses_gate_plans = True
    """Whether a change is also compared on the plans of ``system_plans``."""
    counts_situations = False
    """Whether the situations that the searches of both sides reach are compared."""
    shows_waiting_clients = False
    """Whether a failover also counts the latency during the absence, which includes the retries of the user's client."""
    aspects: Sequence[Aspect] = system_members.ASPECTS
    """What is compared of the system files."""

    def __init__(self, plan: Plan, limits: FaultLimits | None = None) -> None:
        self.plan = plan
        self.limits = limits or FaultLimits()

    def tolerates(self, kind: str) -> bool:
        return kind not in self.limits.excluded and tolerates(self.plan, kind)

    def own_limits(self) -> FaultLimits:
        return FaultLimits(tuple(kind for kind in sorted(USUAL_KINDS) if not self.tolerates(kind)))

    def removals(self) -> dict[str, Fault]:
        """The nodes that another could replace, the likely leaders first, each with the fault that removes it."""
        names = [node.name for node in self._replaceable()]
        kind = next((kind for kind in REMOVING_KINDS if self.tolerates(kind)), None)
        if kind is None or not names:
            return {}
        if defines_leader(system_of(self.plan)):
            return {"the leader": removal(kind, "leader")}
        return {name: removal(kind, f"agent:{name}") for name in names}

    def _replaceable(self) -> list[Node]:
        system = system_of(self.plan)
        nodes = planned_cluster(self.plan, system).nodes
        sizes = Counter(node.role for node in nodes)
        trusted = trusted_names(system)
        return [node for node in nodes if sizes[node.role] > 1 and {node.name, node.role}.isdisjoint(trusted)]

    def kill_of(self, name: str) -> Fault | None:
        """The fault that kills one of ``removals``, unless that has killed it, or other plans measure this."""
        return None

    def to_kill(self, leader: str) -> list[str]:
        """The nodes of the scenario `kill`, which spares the likely leader. Without any, it is left out."""
        names = [node.name for node in self._replaceable() if node.name != leader]
        return names[-1:] if self.tolerates("kill") else []

    def restart_of_cluster(self) -> Fault | None:
        """The fault of the scenario `cluster restart`. Without one, it is left out."""
        return None

    def caught_up(self, case: Case, node: str, returned_ns: int) -> Return | None:
        """When a restarted node had all that was decided before its return. None if nothing can show that."""
        return None

    def served_again(self, case: Case, node: str, removed_ns: int, returned_ns: int) -> Return | None:
        """When a restarted node first served a new request. None if that depends on which node leads."""
        requests = self.requests(case, removed_ns)
        if not each_node_serves(requests, removed_ns) or all(one.node != node for one in requests):
            return None
        fresh = (one for one in requests if one.node == node and one.sent_ns >= returned_ns)
        return Return(min((one.answered_ns for one in fresh if one.answered_ns is not None), default=None))

    def without_faults(self, case: Case) -> Amounts:
        """Further costs of a run without faults."""
        return {}

    def requests(self, case: Case, removed_ns: int) -> list[Request]:
        """Those that need the whole cluster, in the order in which they were sent. A node may answer reads alone."""
        names = case.roster.names
        attempts = attempts_in(
            case.main_operations, case.started_ns, case.ended_ns, case.reads, asked_node=lambda node: node
        )
        return [
            Request(
                one.sent_ns, names[one.node] if 0 <= one.node < len(names) else "", one.ended_ns if one.ok else None
            )
            for one in sorted(attempts, key=lambda one: one.sent_ns)
            if not one.is_read
        ]

    def short_faults(self, duration_ns: int) -> list[Fault]:
        """The faults of the scenario `short faults`. Without any, it is left out."""
        return []

    def late_messages(self, duration_ns: int) -> list[Fault]:
        """Likewise for the scenario `late messages`."""
        return []

    def under_short_faults(self, case: Case) -> Amounts:
        return {}


def each_node_serves(requests: Sequence[Request], until_ns: int) -> bool:
    """Whether each node that was asked until then has served a request. A follower may refuse or drop them all."""
    asked = [one for one in requests if one.sent_ns < until_ns and one.node]
    return {one.node for one in asked} == {one.node for one in asked if one.answered_ns is not None}


def removal(kind: str, target: str, process: str = "") -> Fault:
    """A fault without times. As a generated one, it need not have an effect."""
    return Fault(
        kind, target, params={"shape": "isolate"} if kind == "partition" else {}, process=process, scenario="gate"
    )
