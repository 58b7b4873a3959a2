"""Generates the plans of a ``Consensus`` system."""

from typing import Any

from msgspec.structs import replace

from harness.errors import UserError
from harness.runs.consensus.fault_model import planned_fault_model
from harness.systems.consensus import PLUGIN, Consensus
from harness.systems.hooks import client_roles, roles_of
from harness.systems.resolve import named_system, system_of
from nemesis import noise
from nemesis.draws import choice, stream
from nemesis.faults import KINDS
from nemesis.plan import SECOND, Plan

STRATEGY = "noise"
RATE = 20.0
"""Values a second in real time, and in plans that you write."""
SEARCH_RATES = (2.0, 2.0, 3.0)
REAL_TIME_NS = 30 * SECOND
SEARCH_NS = 20 * SECOND
FIRST_RUN_NS = 8 * SECOND
CALM_NS = 5 * SECOND


def with_consensus_defaults(plan: Plan, system: Consensus, clients: int | None, rate: float | None) -> Plan:
    used = named_system(plan)
    if used.workload:
        raise UserError("--workload, --keys and --mix do not apply to a Consensus, whose load is a series of values")
    usual_rate = min(RATE, system.max_rate)
    load = replace(plan.workload, warms_up=True, keeps_rate=True, offers_again=True)
    return replace(
        plan,
        system=replace(used, plugin=PLUGIN),
        cluster=replace(
            plan.cluster,
            roles=tuple(roles_of(system).items()),
            shared_localhost=system.shared_localhost,
            shared_unix_sockets=system.shared_localhost,
        ),
        workload=replace(load, clients=clients or 1, rate=usual_rate if rate is None else rate),
        virtual=replace(plan.virtual, typical_speeds=True, lazy_threads=True, lazy_leader=True),
        final_power_cut=False,
        spares_helpers=True,
    )


def with_faults(plan: Plan, *, virtual: bool, duration_ns: int | None, kinds: tuple[str, ...] | None) -> Plan:
    """``kinds`` replace those of the fault model. Raises UserError if none of them can be injected."""
    if kinds == ():
        return replace(plan, duration_ns=duration_ns or CALM_NS)
    model = planned_fault_model(plan)
    if kinds:
        model = replace(model, kinds=frozenset(kinds))
    if virtual:
        duration_ns = duration_ns or (SEARCH_NS if plan.seed else FIRST_RUN_NS)
        faults = noise.search_faults(model, plan.seed, duration_ns, plan.settle_ns)
    else:
        duration_ns = duration_ns or REAL_TIME_NS
        wanted = kinds or sorted(kind for kind in model.kinds if KINDS[kind].device == "process")
        faults = noise.one_by_one(model, wanted, plan.seed, duration_ns)
    if kinds and not faults:
        raise UserError(f"--faults {','.join(kinds)}: this system has no agent that may get them ({model.in_words()})")
    end_ns = max((fault.at_ns or 0) + fault.duration_ns for fault in faults) if faults else 0
    return replace(plan, strategy=STRATEGY, faults=faults, duration_ns=max(duration_ns, end_ns))


def with_competing_load(plan: Plan, clients: int | None, rate: float | None) -> Plan:
    """Every node that takes values gets one at the same moment, from the first election on."""
    system = system_of(plan)
    takers = sum(roles_of(system)[role] for role in client_roles(system)) or plan.cluster.nodes
    usual_rate = min(choice(stream(f"{plan.seed}/rate"), SEARCH_RATES), system.max_rate)
    load = replace(plan.workload, clients=clients or max(2, takers), rate=usual_rate if rate is None else rate)
    # Every node gets a value anyway, and `validity` can check a refusal only if the value goes nowhere else.
    load = replace(load, warms_up=False, offers_again=False)
    return replace(plan, workload=load, virtual=replace(plan.virtual, limits_bursts=True))


def recovery_fields(base: Plan, number: int, duration_ns: int) -> dict[str, Any]:
    """One of the gate's plans: a single fault that the system claims to tolerate, and time to recover."""
    model = planned_fault_model(base)
    kinds = sorted(model.kinds & {"kill", "pause", "partition"})
    faults = noise.one_by_one(model, kinds, number, duration_ns // 2)
    return {"seed": number, "duration_ns": duration_ns, "faults": [faults[number % len(faults)]] if faults else []}
