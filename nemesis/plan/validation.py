"""Validate a plan. Each problem is one line: a path such as ``faults[3].at_ns``, what is wrong, and what is allowed."""

import math
import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import asdict, replace

from harness.system_kind import kind_deployed_as, kind_for
from harness.text.times import planned_span
from nemesis.faults import (
    ALL_CLIENTS,
    KINDS,
    KINDS_ON_AGENT,
    KINDS_ON_CHILD,
    KINDS_ON_PROCESS,
    TARGETS,
    Fault,
    Parameter,
    ParameterSpec,
    Trait,
    kinds_with,
    only_delays,
)
from nemesis.faults.clock_dates import date_ns
from nemesis.faults.custom import CUSTOM
from nemesis.faults.disk_full import SHORT_WRITE, THIS_CALL
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.faults.partition import IN_FLIGHT
from nemesis.plan.client_script import KINDS_WITH_OWN_LOAD, call_problems
from nemesis.plan.clockless_steps import CLIENTS, step_problems
from nemesis.plan.data import Plan
from nemesis.plan.episode_validation import episode_problems
from nemesis.suggest import did_you_mean, unknown_name
from nemesis.targets.agents import names_in
from nemesis.targets.aliases import aliases_in_order, bind_aliases
from nemesis.targets.child_processes import is_child, selector_problem
from nemesis.triggers import (
    BLACK_BOX_EVENTS,
    BLACK_BOX_ONLY,
    FAILOVER,
    FAULT,
    ROLES,
    SAID,
    SERVED,
    VERIFIED,
    WATCHABLE,
    TriggerError,
    parse_trigger,
    split_site,
)
from nemesis.triggers.printed_steps import STEP, is_step
from nemesis.triggers.printed_steps import TARGETS as STEP_TARGETS
from nemesis.triggers.sites import BEFORE_DIVISIBLE, BEFORE_GROWING, PREFIXES, moment_of

Members = list[tuple[str, str]]
"""The name and role of each node."""
MAX_NODES = 25
LONGEST_NS = 7 * 24 * 3600 * 1_000_000_000
"""A week. Anything longer is assumed to be a mistake."""
MAX_MESSAGE_BYTES = 131_072
"""The size limit of a message: one frame of the link proxy."""
KINDS_WHILE_FORMING = kinds_with(Trait.CRASHES | Trait.ISOLATES)

_MAY_BE_ZERO = (
    *("settle_ns", "cluster.spares", "limits.snapshot_every", "limits.keep_slots", "limits.checksum_every"),
    *("workload.operations", "workload.rate", "workload.max_waiting", "network.", "disk."),
)
"""Prefixes of the settings that may be 0. Other numbers must be positive."""
_FRACTIONS = ("workload.slows_down", "workload.bound", "workload.malformed", "virtual.split_share")
_MAXIMA = {
    "cluster.nodes": MAX_NODES,
    "virtual.processors": 64,
    "cluster.proposers": MAX_NODES,
    "cluster.acceptors": MAX_NODES,
    "cluster.learners": MAX_NODES,
    "limits.batch_bytes": MAX_MESSAGE_BYTES,
    "limits.page_bytes": MAX_MESSAGE_BYTES,
    "workload.value_bytes": MAX_MESSAGE_BYTES // 2,
    "workload.clients": 10_000,
    "workload.keys": 10_000_000,
    "duration_ns": LONGEST_NS,
    "settle_ns": LONGEST_NS,
    "timing.scale": 10_000,
}
_NAME = re.compile(r"\w[\w.-]*")
"""A plan's name becomes a directory in the run store, so it must not be a path."""


class DeploymentRules:
    """Each method yields the problems of a field that the plan uses. This class refuses those of other deployments."""

    def names(self, names: Sequence[str], nodes: int) -> Iterable[str]:
        yield "cluster.names: only Maelstrom nodes can be named"

    def storm(self) -> Iterable[str]:
        yield "storm: this strategy needs --system; choose another strategy for the built-in Paxos"

    def calls(self) -> Iterable[str]:
        yield "calls: a script needs a system with a specification; name one with --system, or remove the calls"

    def while_forming(self, where: str) -> Iterable[str]:
        yield f"{where}.while_forming: needs a plan with a system"

    def process(self, where: str) -> Iterable[str]:
        yield f"{where}.process: only a system file can name processes"

    def role(self, where: str, name: str, members: Members) -> Iterable[str]:
        return _role(where, name, members)

    def damage(self, where: str, fault: Fault) -> Iterable[str]:
        damage = fault.params.get("damage")
        if fault.kind == "corrupt" and damage in ("truncated", "misdirected"):
            yield (
                f'{where}.params.damage: "{damage}" needs a plan with a system; the built-in Paxos supports only "bit"'
            )
        if fault.params.get("unsynced") == "reordered":
            yield (
                f'{where}.params.unsynced: "reordered" needs a plan with a system; for the built-in Paxos, use '
                '"scattered"'
            )

    def allowed(self, specs: dict[str, ParameterSpec]) -> dict[str, ParameterSpec]:
        """The parameters of a kind of fault, without what ``damage`` refuses."""
        allowed = {name: spec for name, spec in specs.items() if name != "damage"}
        if "unsynced" in allowed:
            modes = tuple(mode for mode in specs["unsynced"].choices if mode != "reordered")
            allowed["unsynced"] = replace(specs["unsynced"], choices=modes)
        return allowed


class SystemFileRules(DeploymentRules):
    def storm(self) -> Iterable[str]:
        return ()

    def calls(self) -> Iterable[str]:
        return ()

    def while_forming(self, where: str) -> Iterable[str]:
        return ()

    def process(self, where: str) -> Iterable[str]:
        return ()

    def role(self, where: str, name: str, members: Members) -> Iterable[str]:
        """A system's own roles are checked when it is loaded."""
        return ()

    def damage(self, where: str, fault: Fault) -> Iterable[str]:
        return ()

    def allowed(self, specs: dict[str, ParameterSpec]) -> dict[str, ParameterSpec]:
        return specs


class NamedNodeRules(DeploymentRules):
    def names(self, names: Sequence[str], nodes: int) -> Iterable[str]:
        if not len(set(names)) == len(names) == nodes:
            yield f"cluster.names: expected {nodes} different names, found {', '.join(names)}"


def rules_of(plan: Plan) -> DeploymentRules:
    """They follow the deployment, even if the plan's system does not fit it."""
    return kind_deployed_as(plan.cluster.deployment).deployment_rules()


def problems(plan: Plan, members: Members, functions: Iterable[str]) -> Iterator[str]:
    """All problems of a plan. ``functions``: the operations that a workload may use."""
    if not is_name(plan.name):
        yield f"name: {plan.name!r} cannot name a directory; use letters, digits, '.', '_' and '-'"
    yield from _numbers(plan)
    if plan.timing.heartbeat_ns >= plan.timing.election_timeout_ns:
        yield (
            f"timing.heartbeat_ns: {plan.timing.heartbeat_ns} must be less than election_timeout_ns "
            f"({plan.timing.election_timeout_ns}), or leaders will keep timing out"
        )
    if plan.cluster.reads != "log" and plan.cluster.deployment != "collapsed":
        yield (
            f'cluster.reads: "{plan.cluster.reads}" needs cluster.deployment "collapsed", because a separate '
            "proposer has no state to read"
        )
    system_kind = kind_for(plan)
    yield from _costs(plan)
    yield from _virtual(plan)
    yield from _mix(plan.workload.mix, list(functions))
    if plan.mutant is not None and not plan.mutant.id:
        yield "mutant.id: must name a planted bug"
    if plan.cluster.deployment not in system_kind.deployments:
        yield 'system: needs cluster.deployment "system" or "maelstrom"; set both, or neither for the built-in Paxos'
    yield from _names(plan)
    yield from _membership_changes(plan)
    yield from _storm(plan)
    yield from system_kind.plan_problems(plan, members)
    yield from _calls(plan, members)
    yield from episode_problems(plan)
    for index, fault in enumerate(plan.faults):
        where = f"faults[{index}]"
        with_names = _without_aliases(fault, members)
        yield from _process(where, fault, plan)
        yield from rules_of(plan).damage(where, fault)
        yield from _single_call(where, fault)
        yield from _while_forming(where, fault, plan)
        yield from system_kind.fault_problems(where, fault)
        yield from _chained(where, fault, plan, members)
        yield from _fault(where, with_names, plan, members)
        yield from _observable(f"{where}.trigger", fault.trigger, plan)
        if fault.params.get("peer") and fault.params.get("way") == WITHIN:
            yield f"{where}.params.peer: messages within a node have no peer; leave out peer or way"
        if fault.params.get("peer") == ALL_CLIENTS and not (plan.client_links_faulty or only_delays(fault.kind)):
            yield (
                f"{where}.params.peer: faults do not affect the clients' links by default; "
                "set client_links_faulty to true"
            )


def _numbers(plan: Plan) -> Iterator[str]:
    settings: dict[str, object] = {"duration_ns": plan.duration_ns, "settle_ns": plan.settle_ns}
    settings |= {"virtual.processors": plan.virtual.processors, "virtual.split_share": plan.virtual.split_share}
    for part in ("cluster", "timing", "limits", "workload", "network", "disk"):
        settings |= {f"{part}.{name}": value for name, value in asdict(getattr(plan, part)).items()}
    for path, value in settings.items():
        if not isinstance(value, int | float) or isinstance(value, bool):
            continue
        if path in _FRACTIONS:
            if not 0 <= value <= 1:
                yield f"{path}: must be between 0 and 1, not {value}"
        elif not value > 0 and not path.startswith(_MAY_BE_ZERO):
            yield f"{path}: must be positive, not {value}"
        elif value < 0:
            yield f"{path}: must not be negative: {value}"
        elif value > _MAXIMA.get(path, math.inf):
            yield f"{path}: must be at most {_MAXIMA[path]}, not {value}"
    if not math.isfinite(plan.workload.rate):
        yield f"workload.rate: must be a finite number, not {plan.workload.rate}"


def _process(where: str, fault: Fault, plan: Plan) -> Iterator[str]:
    """Validate a fault's field ``process``. Process and role names are checked later, when the system is loaded."""
    if fault.process and fault.kind not in KINDS_ON_PROCESS:
        yield (
            f"{where}.process: {fault.kind} affects a whole node; the faults that can target one process are "
            f"{_list(KINDS_ON_PROCESS)}"
        )
    elif fault.process and (refusals := list(rules_of(plan).process(where))):
        yield from refusals
    elif is_child(fault.process) and fault.kind not in KINDS_ON_CHILD:
        yield f"{where}.process: the faults that can target a child are {_list(KINDS_ON_CHILD)}, not {fault.kind}"
    elif is_child(fault.process) and (problem := selector_problem(fault.process)):
        yield f"{where}.process: {problem}"


def _while_forming(where: str, fault: Fault, plan: Plan) -> Iterator[str]:
    if not fault.while_forming:
        return
    yield from rules_of(plan).while_forming(where)
    if fault.kind not in KINDS_WHILE_FORMING:
        yield f"{where}.while_forming: only for {_list(KINDS_WHILE_FORMING)}, not for {fault.kind}"
    if fault.until is not None or fault.from_ns is not None or fault.name:
        yield f"{where}.while_forming: such a fault has a time or a trigger, and a duration; remove until, from and name"


def _storm(plan: Plan) -> Iterator[str]:
    if plan.storm is None:
        return
    yield from rules_of(plan).storm()
    for kind in plan.storm.kinds:
        if kind not in KINDS:
            yield f"storm.kinds: {unknown_name('fault', kind, KINDS)}"


def clockless_plan_problems(plan: Plan, members: Members) -> Iterator[str]:
    if not plan.steps:
        return
    if plan.faults:
        yield "steps: a plan has either steps or faults, because faults need a clock; remove one of them"
    if plan.costs is not None:
        yield "costs: a plan with steps has no clock; remove the costs"
    if plan.cluster.reads == "lease":
        yield 'cluster.reads: leases rely on clocks, and a plan with steps has none; use "log" or "index"'
    if plan.cluster.deployment != "collapsed" and any(step.do == "members" for step in plan.steps):
        yield f'steps: only a collapsed cluster can change its members, and this one is "{plan.cluster.deployment}"'
    if not plan.client_links_faulty and any(step.do == "repeat" and CLIENTS in step.peers for step in plan.steps):
        yield "steps: a step repeats messages of the clients; set client_links_faulty to true"
    yield from step_problems(plan.steps, [name for name, _ in members])


def _calls(plan: Plan, members: Members) -> Iterator[str]:
    if not plan.calls:
        return
    yield from rules_of(plan).calls()
    if plan.storm is not None:
        yield "calls: generated faults need a generated load; list the faults in the plan, or remove the calls"
    for index, fault in enumerate(plan.faults):
        if fault.kind in KINDS_WITH_OWN_LOAD:
            yield f"faults[{index}]: {fault.kind} needs a generated load, but the plan has calls; remove this fault"
    yield from call_problems(plan.calls, [name for name, _ in members])


def _without_aliases(fault: Fault, members: Members) -> Fault:
    """Bind aliases such as ``@leader`` to arbitrary nodes, which is enough for validation."""
    if fault.from_ns is None or not members:
        return fault
    return bind_aliases(fault, aliases_in_order([name for name, _ in members]))


def _chained(where: str, fault: Fault, plan: Plan, members: Members) -> Iterator[str]:
    """Validate the fields that chain faults together (``scheduling/chained_scheduler.py``)."""
    for name in ("from_ns", "within_ns", "linger_ns", "wait_ns", "least_ns"):
        if (getattr(fault, name) or 0) < 0:
            yield f"{where}.{name}: must not be negative: {getattr(fault, name)}"
    # Leave out the sites, whose free text may contain "@" or end in "served".
    trigger, _ = split_site(fault.trigger or "")
    until, _ = split_site(fault.until or "")
    if fault.from_ns is None and "@" in f"{fault.target}{trigger}{until}{fault.params.get('peer')}":
        yield f"{where}: a name such as @leader needs from_ns, the time at which it is bound to a node"
    if fault.within_ns and not fault.episode and (fault.from_ns is None or fault.trigger is None):
        yield f"{where}.within_ns: limits the wait for a trigger; give trigger and from_ns too"
    if fault.wait_ns and not fault.episode and (fault.from_ns is None or fault.trigger is None):
        yield f"{where}.wait_ns: delays the counting of a trigger's events; give trigger and from_ns too"
    if fault.name and not re.fullmatch(r"[\w-]+", fault.name):
        yield f"{where}.name: must be one word of letters, digits, _ and -, not {fault.name!r}"
    for event in (SERVED, VERIFIED):
        if trigger.split()[-1:] == [event]:
            yield f"{where}.trigger: {event!r} can only end a fault; use it as until"
    if until.split()[-1:] == [VERIFIED]:
        yield from _until_verified(where, fault)
    yield from _until(where, fault, plan, members)


def _until_verified(where: str, fault: Fault) -> Iterator[str]:
    if fault.kind != "withhold":
        yield f"{where}.until: {VERIFIED!r} is only for withhold, not for {fault.kind}"
        return
    if fault.until != VERIFIED:
        yield f"{where}.until: write {VERIFIED!r} alone, not {fault.until!r}"
    if fault.linger_ns:
        yield f"{where}.linger_ns: a fault with until {VERIFIED!r} ends with its verification; remove linger_ns"


def _until(where: str, fault: Fault, plan: Plan, members: Members) -> Iterator[str]:
    if fault.until is None:
        for name in ("linger_ns", "least_ns"):
            if getattr(fault, name):
                yield f"{where}.{name}: needs until, which this fault does not have"
        return
    if not fault.duration_ns:
        yield f"{where}.duration_ns: a fault with until needs a limit, or -1 (until the final heal)"
    yield from _trigger(f"{where}.until", _without_aliases(fault, members).until or "", members)
    yield from _observable(f"{where}.until", fault.until, plan)


def _names(plan: Plan) -> Iterator[str]:
    for role, count in plan.cluster.roles:
        if not is_name(role) or "." in role or count < 1:
            yield f"cluster.roles: {role!r} must be a name of letters, digits, '_' and '-', with at least one node"
    names = plan.cluster.names
    if names:
        yield from rules_of(plan).names(names, plan.cluster.nodes)
    for name in names:
        if not re.fullmatch(r"\w[\w-]{0,63}", name, re.ASCII):
            yield f"cluster.names: {name!r} cannot name a node; use letters, digits, '_' and '-'"


def _membership_changes(plan: Plan) -> Iterator[str]:
    """Only replicas of the built-in Paxos can be added and removed."""
    cluster = plan.cluster
    if cluster.spares and cluster.deployment != "collapsed":
        yield f'cluster.spares: only replicas can be added later; deployment is "{cluster.deployment}", not "collapsed"'
    elif cluster.nodes + cluster.spares > MAX_NODES:
        yield f"cluster.spares: nodes and spares together must be at most {MAX_NODES}"
    first_change = next((index for index, fault in enumerate(plan.faults) if fault.kind == "members"), None)
    if first_change is None:
        return
    if cluster.deployment != "collapsed":
        yield (
            f"faults[{first_change}].kind: only a collapsed cluster of the built-in Paxos can change its members, but "
            f'this plan has deployment "{cluster.deployment}"'
        )
    if plan.heal == "majority":
        yield (
            'heal: must be "all" in a plan that changes members, because earlier slots may need any of the old members'
        )


def is_name(text: str) -> bool:
    return _NAME.fullmatch(text) is not None


SIZES_MB = range(1, 10**6 + 1)
SIZES_MB_TEXT = "must be a whole number of megabytes between 1 and 1,000,000"
PROCESSOR_S_TEXT = "must be a positive number of seconds, or 0 for the default limit"


def _virtual(plan: Plan) -> Iterator[str]:
    for name in ("memory_mb", "disk_mb"):
        if getattr(plan.virtual, name) not in SIZES_MB:
            yield f"virtual.{name}: {SIZES_MB_TEXT}, not {getattr(plan.virtual, name)}"
    if not 0 <= plan.virtual.processor_s < math.inf:
        yield f"virtual.processor_s: {PROCESSOR_S_TEXT}, not {plan.virtual.processor_s}"
    try:
        date_ns(plan.virtual.start_date)
    except ValueError as error:
        yield f"virtual.start_date: {error}"
    size = plan.virtual.socket_buffer_bytes
    if size and not 4096 <= size <= 1 << 20:
        yield f"virtual.socket_buffer_bytes: must be 0, or between 4096 and {1 << 20}, not {size}"


def _costs(plan: Plan) -> Iterator[str]:
    if plan.costs is None:
        return
    for name in plan.costs.__struct_fields__:
        value = getattr(plan.costs, name)
        if not 0 <= value < math.inf or (name == "slower" and not value):
            yield f"costs.{name}: must be finite and {'positive' if name == 'slower' else 'not negative'}, not {value}"


def _mix(mix: dict[str, float], functions: list[str]) -> Iterator[str]:
    for name, weight in mix.items():
        if name not in functions:
            yield f"workload.mix: {unknown_name('function', name, functions)}"
        elif not 0 <= weight < math.inf:
            yield f"workload.mix.{name}: must be finite and not negative: {weight}"
    if not any(weight > 0 for weight in mix.values()):
        yield "workload.mix: is empty; give one function a positive weight"


def _fault(where: str, fault: Fault, plan: Plan, members: Members) -> Iterator[str]:
    kind = KINDS.get(fault.kind)
    if kind is None:
        yield f"{where}.kind: {unknown_name('fault', fault.kind, KINDS)}"
    if fault.code is not None and fault.kind != CUSTOM:
        yield f"{where}.code: only your own fault has code; leave it out"
    yield from _fault_start(where, fault, plan, members)
    if fault.duration_ns < UNTIL_THE_END:
        yield f"{where}.duration_ns: must be at least 0, or -1 (until the final heal), not {fault.duration_ns}"
    elif fault.duration_ns == 0 and kind is not None and kind.lasts:
        yield (
            f"{where}.duration_ns: {kind.name} with duration 0 has no effect; give a duration, or -1 (until the end)"
        )
    if kind is not None and kind_for(plan).has_inner_agents(plan.cluster):
        yield from _on_agents(where, fault, members)
        if not fault.process:  # their names are known only once the program runs
            names = [*names_in(fault.target), str(fault.params.get("peer", ""))]
            members = [*members, *((name, "") for name in names if name)]
    yield from _target(f"{where}.target", fault, members, rules_of(plan))
    if kind is not None:
        yield from _fault_params(where, fault, members)


def _on_agents(where: str, fault: Fault, members: Members) -> Iterator[str]:
    """For a consensus program that starts its agents itself."""
    agents = [name for name in names_in(fault.target) if name not in dict(members)]
    if agents and fault.kind not in KINDS_ON_AGENT:
        yield (
            f"{where}.kind: {fault.kind} cannot hit one agent, because the agents of one program share a machine, and "
            f"their Queues lose nothing; use the target all, or one of {_list(KINDS_ON_AGENT)}"
        )


def _fault_start(where: str, fault: Fault, plan: Plan, members: Members) -> Iterator[str]:
    if fault.at_ns is not None and fault.trigger is not None:
        yield f"{where}: has both at_ns and trigger; a fault begins at a time or at a trigger, leave one out"
    elif fault.at_ns is not None:
        if fault.at_ns < 0:
            yield f"{where}.at_ns: must not be negative: {fault.at_ns}"
        elif fault.at_ns >= plan.duration_ns > 0:
            yield f"{where}.at_ns: {fault.at_ns} is not before the end of the plan (duration_ns {plan.duration_ns})"
    elif fault.trigger is not None:
        yield from _trigger(f"{where}.trigger", fault.trigger, members)
    elif not fault.episode:
        yield f"{where}: has neither at_ns nor trigger; say when it begins"
    if fault.after_ns < 0:
        yield f"{where}.after_ns: must not be negative: {fault.after_ns}"
    elif fault.after_ns > 0 and fault.trigger is None:
        yield (
            f"{where}.after_ns: counts from a trigger, but this fault has none; remove after_ns and add its value to "
            "at_ns"
        )


def _fault_params(where: str, fault: Fault, members: Members) -> Iterator[str]:
    kind = KINDS[fault.kind]
    for name, value in fault.params.items():
        if name not in kind.params:
            hint = f"{did_you_mean(name, kind.params)}; allowed: {_list(kind.params) or 'none'}"
            if name == IN_FLIGHT:
                hint = "; add a partition with it to the same stage"
            yield f"{where}.params: {kind.name} has no parameter {name!r}{hint}"
            continue
        yield from _parameter(f"{where}.params.{name}", kind.params[name], value)
        names_clients = name == "peer" and value == ALL_CLIENTS
        names_node = name in ("by", "peer") and value != "" and not names_clients
        if names_node and value not in dict(members):
            yield _unknown_node(f"{where}.params.{name}", str(value), members)


def _parameter(where: str, spec: ParameterSpec, value: Parameter) -> Iterator[str]:
    if isinstance(spec.default, str):
        if not isinstance(value, str):
            yield f"{where}: expected a string, got {value!r}"
        elif spec.choices and value not in spec.choices:
            yield f"{where}: {unknown_name('value', value, spec.choices)}"
        return
    if isinstance(value, str) or (isinstance(spec.default, int) and not isinstance(value, int)):
        wanted = "a whole number" if isinstance(spec.default, int) else "a number"
        yield f"{where}: expected {wanted}, got {value!r}"
        return
    is_time = where.endswith("_ns")
    if spec.lowest is not None and value < spec.lowest:
        yield f"{where}: must be at least {_bound(spec.lowest, is_time)}, not {value}"
    if spec.highest is not None and value > spec.highest:
        yield f"{where}: must be at most {_bound(spec.highest, is_time)}, not {value}"


def _bound(bound: float, is_time: bool) -> str:
    return f"{bound} ({planned_span(int(bound))})" if is_time and bound else f"{bound:.15g}"


def _target(where: str, fault: Fault, members: Members, rules: DeploymentRules) -> Iterator[str]:
    kind, colon, name = fault.target.partition(":")
    simple = [target for target in TARGETS if ":" not in target]
    if colon and kind == "role":
        yield from rules.role(where, name, members)
    elif colon and kind in ("agent", "others"):
        for agent in name.split(","):
            if agent not in dict(members):
                yield _unknown_node(where, agent, members)
    elif fault.episode and fault.target.split(",")[0] in STEP_TARGETS and fault.target not in simple:
        yield f"{where}: write '{STEP}{fault.target}' for the agents of the step"
    elif fault.target not in simple and not is_step(fault.target):
        yield f"{where}: {unknown_name('target', fault.target, simple)}, role:ROLE, agent:NAME"
    elif fault.target == "it" and fault.trigger is None:
        yield (
            f"{where}: 'it' means the node that fired the trigger, but this fault has no trigger; add one, or choose "
            "another target"
        )


def _single_call(where: str, fault: Fault) -> Iterator[str]:
    calls = fault.params.get("calls")
    if calls not in (THIS_CALL, SHORT_WRITE):
        return
    moment = BEFORE_GROWING if calls == THIS_CALL else BEFORE_DIVISIBLE
    head, site = split_site(fault.trigger or "")
    _, _, node = head.partition("agent ")
    hits_caller = fault.target in ("it", f"agent:{node}")
    if moment_of(site) not in (moment, BEFORE_DIVISIBLE) or fault.after_ns or not hits_caller:
        yield (
            f"{where}.params.calls: {calls!r} hits the call at which the trigger fires; give a trigger such as "
            f"'{moment}file:write wal/*', the target 'it', and no after_ns"
        )


def _trigger(where: str, text: str, members: Members) -> Iterator[str]:
    try:
        trigger = parse_trigger(text)
    except TriggerError as error:
        yield f"{where}: {error}"
        return
    if trigger.role:
        yield from _role(where, trigger.role, members)
    if trigger.agent and trigger.agent not in dict(members):
        yield _unknown_node(where, trigger.agent, members)


def _observable(where: str, text: str | None, plan: Plan) -> Iterator[str]:
    if not text:
        return
    try:
        parse_trigger(text)
    except TriggerError:
        return  # ``_trigger`` reports that
    yield from kind_for(plan).trigger_problems(where, text)


def unobservable_in_program(where: str, text: str) -> Iterator[str]:
    """Only the built-in Paxos reports its internal protocol steps."""
    kind = parse_trigger(text).kind
    if kind in WATCHABLE and kind not in BLACK_BOX_EVENTS:
        seen = _list([*sorted(BLACK_BOX_EVENTS), "said:NAME", "fault:NAME", *(f"{prefix}…" for prefix in PREFIXES)])
        yield f"{where}: {kind!r} cannot be observed in a --system; observable events are: {seen}"


def unobservable_in_paxos(where: str, text: str) -> Iterator[str]:
    trigger = parse_trigger(text)
    kind = trigger.kind
    if trigger.system_role:
        yield f"{where}: 'role NAME' needs a plan with a system; for the built-in Paxos, leave out the word 'role'"
    elif kind == FAILOVER:
        yield f"{where}: {kind!r} needs a plan with a system; for the built-in Paxos, use '2nd leader'"
    elif kind in BLACK_BOX_ONLY or kind.startswith((FAULT, *PREFIXES)):
        yield f"{where}: {kind!r} needs a plan with a system; the built-in Paxos names its steps, such as 'sent_accept'"
    elif kind.startswith(SAID):
        yield f"{where}: {kind!r} waits for a log line of a --system, but this plan runs the built-in Paxos"


def _role(where: str, role: str, members: Members) -> Iterator[str]:
    if role not in ROLES:
        yield f"{where}: {unknown_name('role', role, ROLES)}"
    elif not any(played in (role, "replica") for _, played in members):
        yield f"{where}: no node has the role {role}; the nodes are: {_list(dict(members))}"


def _unknown_node(where: str, name: str, members: Members) -> str:
    return f"{where}: no node is named {name!r}; the nodes are: {_list(dict(members))}"


def _list(words: Iterable[str]) -> str:
    return ", ".join(words)
