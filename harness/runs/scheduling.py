"""Chooses the scheduler of a run, and tells the default strategy what the backend and the system offer."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from harness.backends.contract import Backend
from harness.errors import UserError
from harness.systems.resolve import system_of
from harness.systems.system import System, asks_leader
from nemesis.chained_conductor import ChainedConductor
from nemesis.conductor import Record
from nemesis.faults import KINDS
from nemesis.patient_conductor import PatientConductor
from nemesis.plan import SECOND, Plan
from nemesis.storm.scene import Offer
from nemesis.storm.scheduler import StormScheduler
from nemesis.suggest import did_you_mean

DISK_MOMENTS = ("appended", "synced")


def scheduler_for(
    plan: Plan, backend: Backend, record: Record, adaptive: bool, served: Callable[[], bool]
) -> ChainedConductor:
    """``served``: whether an operation has succeeded during a fault."""
    if plan.storm is not None:
        return StormScheduler(plan, backend, record, _offer(plan, backend))
    if adaptive:
        return PatientConductor(plan, backend, record, served)
    return ChainedConductor(plan, backend, record)


def must_be_possible(plan: Plan, unsupported: Mapping[str, str]) -> None:
    """Raises UserError if the plan names an unknown action, or asks the storm for kinds of which none can be injected."""
    for index, fault in enumerate(plan.faults):
        if fault.kind == "action" and plan.system is not None:
            name, actions = str(fault.params.get("name", "")), system_of(plan).actions
            if name not in actions:
                known = f"it has {', '.join(actions)}" if actions else "it declares none"
                raise UserError(
                    f"faults[{index}]: the system has no action {name!r}{did_you_mean(name, actions)}; {known}"
                )
    if plan.storm is None:
        return
    impossible = impossible_kinds(system_of(plan), plan.cluster.nodes, unsupported)
    if plan.storm.kinds and all(kind in impossible for kind in plan.storm.kinds):
        raise UserError("; ".join(f"--faults {kind}: {impossible[kind]}" for kind in plan.storm.kinds))


def impossible_kinds(system: System, nodes: int, unsupported: Mapping[str, str]) -> dict[str, str]:
    """Fault kind -> why it cannot be used on this system. ``unsupported``: the backend's reasons."""
    why = {}
    if nodes == 1:
        links = (kind.name for kind in KINDS.values() if kind.device == "link")
        why = dict.fromkeys(links, "a single node has no links to others; use --nodes")
    if not system.actions:
        why["action"] = "the system declares no `actions`"
    if "drop" in unsupported:
        why["client_partition"] = unsupported["drop"]
    return why | dict(unsupported)


def _offer(plan: Plan, backend: Backend) -> Offer:
    system, unsupported = system_of(plan), backend.unsupported_kinds()
    impossible = impossible_kinds(system, len(backend.agents()), unsupported)
    return Offer(
        kinds=tuple(kind for kind in KINDS if kind not in impossible),
        moments=getattr(backend, "moments", () if "power" in unsupported else DISK_MOMENTS),
        log_events=tuple(system.log_events),
        actions=system.actions,
        names_leader=asks_leader(system),
        failover_ns=int(system.failover_s * SECOND),
        excluded=system.excluded_faults,
    )
