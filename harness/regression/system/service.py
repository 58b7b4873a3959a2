"""What the gate needs to know about a kind of system in order to measure it under faults. See ``Plugin.service``."""

from collections import Counter
from typing import NamedTuple

from harness.checkers.case import Case
from harness.record.service_level import attempts_in
from harness.runs.opened_files import planned_cluster
from harness.systems.loading.from_plan import system_of, tolerates
from harness.systems.loading.hooks import trusted_names
from harness.systems.system import defines_leader
from nemesis.faults import Fault
from nemesis.plan import Plan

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


class Service:
    """A ``System``, as its clients see it. ``plan`` is the first of its search."""

    load: dict[str, object] = {"clients": CLIENTS, "pinned": True}  # noqa: RUF012
    lead_in_ns = 0
    """How long a run must last before it shows the usual waits, if more load does not bring that about."""
    uses_gate_plans = True
    """Whether a change is also compared on the plans of ``system_plans``."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan

    def removals(self) -> dict[str, Fault]:
        """The nodes that another could replace, the likely leaders first, each with the fault that removes it."""
        system = system_of(self.plan)
        nodes = planned_cluster(self.plan, system).nodes
        sizes = Counter(node.role for node in nodes)
        trusted = trusted_names(system)
        names = [node.name for node in nodes if sizes[node.role] > 1 and {node.name, node.role}.isdisjoint(trusted)]
        kind = next((kind for kind in REMOVING_KINDS if tolerates(self.plan, kind)), None)
        if kind is None or not names:
            return {}
        if defines_leader(system):
            return {"the leader": removal(kind, "leader")}
        return {name: removal(kind, f"agent:{name}") for name in names}

    def requests(self, case: Case, removed_ns: int) -> list[Request]:
        """Those that need the whole cluster, in the order in which they were sent. A node may answer reads alone."""
        names = case.roster.names
        attempts = attempts_in(case.main_operations, case.started_ns, case.ended_ns, case.reads, with_nodes=True)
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

    def under_short_faults(self, case: Case) -> Amounts:
        return {}


def removal(kind: str, target: str, process: str = "") -> Fault:
    """A fault without times. As a generated one, it need not have an effect."""
    return Fault(
        kind, target, params={"shape": "isolate"} if kind == "partition" else {}, process=process, scenario="gate"
    )
