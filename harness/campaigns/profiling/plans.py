"""The plan of one cell: a warm-up, and then the fault."""

from msgspec.structs import replace

from harness.backends.registry import find_backend
from harness.campaigns.profiling.catalogue import ALL, ALL_AND_KILL, ANY_NODE, FAULTS, FOLLOWER, LEADER
from harness.record.profile import HEALTHY, Cell
from harness.system_kind import kind_for
from nemesis.faults import KINDS, KINDS_ON_AGENT, Fault
from nemesis.faults.messages import WITHIN
from nemesis.plan import SECOND, Plan, validate

WARM_UP_NS = 2 * SECOND
TARGETS = {LEADER: "leader", FOLLOWER: "follower", ANY_NODE: "one", ALL: "all", ALL_AND_KILL: "all"}


def cell_plan(steady: Plan, cell: Cell, seed: int, lasts_ns: int, *, knows_leader: bool) -> Plan:
    """``steady`` is the system's plan without faults, and ``lasts_ns`` is how long the fault lasts."""
    faults = []
    if cell.on == ALL_AND_KILL:
        victim = TARGETS[LEADER if knows_leader else ANY_NODE]
        faults.append(Fault("kill", victim, at_ns=WARM_UP_NS, duration_ns=lasts_ns))
    if cell != HEALTHY:
        fault = _fault(cell, lasts_ns)
        if has_agents(steady) and fault.target == "all" and "way" in KINDS[fault.kind].params:
            fault = replace(fault, params=fault.params | {"way": WITHIN})
        faults.append(fault)
    plan = replace(steady, seed=seed, faults=tuple(faults), duration_ns=WARM_UP_NS + lasts_ns, final_power_cut=False)
    validate(plan)
    return plan


def has_agents(steady: Plan) -> bool:
    """Whether its only node starts the agents of a consensus program."""
    return kind_for(steady).has_inner_agents(steady.cluster)


def _why_not_on_agents(steady: Plan, backend: str, cell: Cell) -> str:
    fault = FAULTS[cell.fault]
    if KINDS[fault.kind].device != "link":
        return ""
    if fault.kind not in KINDS_ON_AGENT or fault.params.get("shape") in ("bridge", "ring"):
        return "Queues can only hold up the messages of some agents"
    return "" if find_backend(steady, backend).deterministic else "only virtual time can hold up messages in Queues"


def why_unavailable(steady: Plan, backend: str, cell: Cell) -> str:
    """Why the cell cannot be measured for this system; empty if it can."""
    kind = FAULTS[cell.fault].kind
    needs_peers = KINDS[kind].device == "link" or cell.on in (FOLLOWER, ALL_AND_KILL)
    if has_agents(steady):
        if why := _why_not_on_agents(steady, backend, cell):
            return why
    elif needs_peers and steady.cluster.nodes == 1:
        return "the cluster has only one node"
    if FAULTS[cell.fault].params.get("shape") in ("bridge", "ring") and steady.cluster.nodes < 3:
        return "the cluster has only two nodes"
    for needed in (kind, "kill") if cell.on == ALL_AND_KILL else (kind,):
        if not kind_for(steady).tolerates(steady, needed):
            return f"the system file rules out {needed} in excluded_faults"
    return find_backend(steady, backend).unsupported_kinds().get(kind, "")


def _fault(cell: Cell, lasts_ns: int) -> Fault:
    lasting = FAULTS[cell.fault]
    params = dict(lasting.params)
    if lasting.strengths is not None and cell.strength is not None:
        is_whole = lasting.strengths.unit in ("ns", "per_second")  # a stored profile has them as floats
        params[lasting.strengths.parameter] = round(cell.strength) if is_whole else cell.strength
    return Fault(lasting.kind, TARGETS[cell.on], at_ns=WARM_UP_NS, duration_ns=lasts_ns, params=params)
