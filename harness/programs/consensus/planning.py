"""Generates the plans of a system with a printed log."""

import re
from collections.abc import Collection
from typing import Any

from msgspec.structs import replace

from harness.errors import UserError
from harness.programs.consensus.fault_model import admits_storms, in_flight_within, planned_fault_model
from harness.programs.consensus.searches import STRATEGY, is_turn_of_strategy
from harness.programs.consensus.strategy import aims, avoidance, search
from harness.programs.consensus.strategy.circumstances import (
    BRISK,
    HEAVY,
    Circumstances,
    Links,
    circumstances_of,
    has_many_families,
    load_of,
    with_theme,
)
from harness.programs.consensus.strategy.closing import Closing, closing_of
from harness.programs.consensus.strategy.one_by_one import one_by_one
from harness.programs.consensus.strategy.program import Operator, Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.programs.consensus.system import KIND_NAME, PROGRESS, Consensus, load_hook
from harness.programs.consensus.trial.start_cost import with_start_cost
from harness.record import situations
from harness.runs.system_plan import PlanOptions, processor_counts
from harness.system_kind import has_client
from harness.systems.loading.from_plan import named_system, system_of
from harness.systems.loading.hooks import client_roles, node_roles, other_sizes, own_members, roles_of, undoing_actions
from harness.systems.system import System, defines_digest
from harness.workloads.extras import drawn_extras
from nemesis.draws import choice, stream
from nemesis.faults import KINDS, Fault
from nemesis.plan import MILLISECOND, SECOND, Pace, Plan
from nemesis.recovery.removed_nodes import removing_actions
from nemesis.strategies.explored import Progress
from nemesis.tolerance.fault_model import FaultModel
from nemesis.triggers.election_events import winner_events

RATE = 20.0
"""Values a second in real time, and in plans that you write."""
REAL_TIME_NS = 30 * SECOND
CALM_NS = 5 * SECOND
CALM_POLL_NS = 500 * MILLISECOND
RUN_CALLS = 40_000
"""The load of a search's run ends when it has cost this many system calls, unless you have set its duration."""
FIRST_RUN_CALLS = 12_000
"""Shorter runs play fewer episodes in the same time, since each pays for a start and a recovery."""
MORE_CALLS_PER_RUN = 3_000
LEAST_OVERTIME_NS = 20 * SECOND
"""A limit for ``running/overtime.py``, whose values come slowly even for a fast program."""
OPERATIONS_PER_VALUE = 2
"""About half of a workload's operations are reads."""
RARE_BELOW = 3
AIMS: dict[str, aims.Aim] = {
    situations.ADOPTED: aims.hides_a_choice,
    situations.DIFFERENT_REPORTS: aims.leaves_different_votes,
    situations.VOTE_SHORT: aims.leaves_a_lone_vote,
    situations.LOWER_BALLOT: aims.delivers_an_old_request,
    situations.LOWER_AFTER_RESTART: aims.delivers_an_old_request_after_a_restart,
    situations.REPORT_AFTER_RESTART: aims.restarts_the_only_witness,
}
_AIMS_AT_SUSPICION: dict[str, tuple[aims.Aim, ...]] = {
    situations.SUSPICIOUS_IN_INCARNATION: (aims.votes_without_a_promise, aims.delivers_an_old_request),
    situations.SUSPICIOUS_ACROSS_RESTART: (
        aims.delivers_an_old_request_after_a_restart,
        aims.restarts_the_only_witness,
    ),
}


def with_consensus_defaults(plan: Plan, system: System, clients: int | None, rate: float | None) -> Plan:
    used = replace(named_system(plan), plugin=KIND_NAME, has_clients=has_client(system))
    if used.workload and not used.has_clients:
        raise UserError("--workload, --keys and --mix need a client; add the method connect(self, node, cluster)")
    cluster = replace(
        plan.cluster,
        roles=tuple(roles_of(system).items()) if isinstance(system, Consensus) else (),
        shared_localhost=system.shared_localhost,
        shared_unix_sockets=system.shared_localhost,
    )
    plan = replace(plan, system=used, cluster=cluster)
    load = replace(plan.workload, rate=min(RATE, system.max_rate) if rate is None else rate)
    if admits_storms(plan):
        return replace(plan, workload=load) if isinstance(system, Consensus) else plan
    if not used.has_clients:
        load = replace(load, clients=clients or 1, warms_up=True, offers_again=True)
    return _for_episodes(replace(plan, workload=load, final_power_cut=False))


def _for_episodes(plan: Plan) -> Plan:
    return replace(plan, virtual=replace(plan.virtual, typical_speeds=True, lazy_leader=True))


def with_faults(plan: Plan, asked: PlanOptions) -> Plan | None:
    """``asked.kinds`` replace those of the fault model. Raises UserError if none of them can be injected."""
    if is_turn_of_strategy(plan, asked):
        return None
    plan = _with_declared_processors(_for_episodes(plan))
    plan = _with_deletes(plan)
    kinds = asked.kinds
    if kinds is not None and "power" not in kinds:
        plan = replace(plan, final_power_cut=False)
    if kinds == ():
        virtual = replace(plan.virtual, poll_ns=CALM_POLL_NS if asked.virtual else 0)
        return replace(plan, duration_ns=asked.duration_ns or CALM_NS, virtual=virtual)
    if asked.pace is not None and asked.nodes is None:  # the trial measures the usual size
        plan = _with_varied_size(plan)
    model = planned_fault_model(plan)
    if kinds:
        model = replace(
            model, kinds=frozenset(kinds), in_flight=in_flight_within(kinds) if "partition" in kinds else ()
        )
    plan = _search_plan(plan, model, asked) if asked.virtual else _real_time_plan(plan, model, asked)
    if kinds and not plan.faults:
        raise UserError(f"--faults {','.join(kinds)}: this system has no agent that may get them ({model.in_words()})")
    # In an episode, a fault's duration only limits a wait, so it does not lengthen the run.
    ends_ns = [(fault.at_ns or 0) + fault.duration_ns for fault in plan.faults if not fault.episode]
    return replace(plan, strategy=STRATEGY, duration_ns=max([plan.duration_ns, *ends_ns]))


def _with_deletes(plan: Plan) -> Plan:
    """A snapshot must also remove keys. The other extras are left to the storms, which have faults for them."""
    used = named_system(plan)
    if not used.has_clients or used.workload or "delete" not in drawn_extras(plan.seed):
        return plan
    return replace(plan, workload=replace(plan.workload, extras=("delete",)))


def _with_declared_processors(plan: Plan) -> Plan:
    system = system_of(plan)
    if "processors" not in own_members(type(system)):
        return plan
    processors = choice(stream(f"{plan.seed}/virtual/processors"), processor_counts(system))
    return replace(plan, virtual=replace(plan.virtual, processors=processors))


def _with_varied_size(plan: Plan) -> Plan:
    """The sizes take turns. Their order shifts from round to round, so that each size meets each scenario."""
    sizes = (plan.cluster.nodes, *other_sizes(system_of(plan)))
    turn = 0
    rest = abs(plan.seed) if sizes[1:] else 0
    while rest:
        rest, digit = divmod(rest, len(sizes))
        turn += digit
    return replace(plan, cluster=replace(plan.cluster, nodes=sizes[turn % len(sizes)]))


def _real_time_plan(plan: Plan, model: FaultModel, asked: PlanOptions) -> Plan:
    duration_ns = asked.duration_ns or REAL_TIME_NS
    wanted = asked.kinds or sorted(kind for kind in model.kinds if KINDS[kind].device == "process")
    faults = one_by_one(model, wanted, plan.seed, duration_ns)
    system = system_of(plan)
    signs_of_leader = (system.accepted, *winner_events(system.log_events).values())
    if model.is_one_program and any("agent" in re.compile(pattern).groupindex for pattern in signs_of_leader):
        faults = _first_at_leader(faults)
    return replace(plan, duration_ns=duration_ns, faults=faults)


def _first_at_leader(faults: tuple[Fault, ...]) -> tuple[Fault, ...]:
    """Of each kind of fault on a random agent, the first hits the leader instead."""
    firsts = {fault.kind: fault for fault in reversed(faults) if fault.process}
    return tuple(
        replace(fault, target="leader", process="", scenario="") if fault is firsts.get(fault.kind) else fault
        for fault in faults
    )


def _search_plan(plan: Plan, model: FaultModel, asked: PlanOptions) -> Plan:
    """All times come from the measured pace, unless the user has set them."""
    progress = asked.progress or Progress()
    pace = asked.pace or Pace()
    if progress.situations.get(situations.REPLACED_FILES):  # the trial may have been too short for a compaction
        pace = replace(pace, renames=True)
    scale = TimeScale(pace)
    plan = with_patience(replace(plan, pace=asked.pace), scale)
    plan = replace(plan, settle_ns=asked.settle_ns or plan.settle_ns)
    program = Program(model, scale, _printed(plan), _operator(system_of(plan)), named_system(plan).has_clients)
    avoided = set() if asked.kinds else avoidance.avoided_now(progress.campaign.avoided, progress.runs)
    closing = closing_of(program, plan.seed, asked.progress, avoided)
    if not asked.kinds:
        program = _narrowed(program, progress, avoided)
    circumstances = avoidance.circumstances_without(_circumstances(program, plan.seed, asked), avoided)
    if closing.is_owed and not circumstances.leaves_room_to_close:
        circumstances = Circumstances()
    elif not circumstances.leaves_room_to_close:
        closing = Closing()
    load = load_of(circumstances, scale, plan.seed, progress, system_of(plan).max_rate)
    if program.has_clients and not asked.clients:
        program = program._replace(extra_rate=_extra_rate(system_of(plan), scale, load.rate))
    duration_ns = asked.duration_ns or load.duration_ns
    run = Run(
        program,
        circumstances,
        plan.seed,
        duration_ns,
        plan.settle_ns,
        progress,
        _aims(program, progress) if asked.progress else (),
        is_duration_fixed=bool(asked.duration_ns),
        closing=closing,
    )
    faults = search.search_faults(run)
    plan = with_start_cost(_with_limits(replace(plan, faults=faults), run))
    if not faults:
        return plan
    if program.has_clients:
        return _with_competing_clients(plan, asked, load.rate)
    if load.values:
        plan = replace(plan, workload=replace(plan.workload, operations=load.values))
    plan = _with_competing_load(plan, asked.clients, asked.rate or load.rate, offers_again=circumstances.offers_again)
    return replace(plan, workload=replace(plan.workload, warms_up=circumstances.warms_up))


def _with_limits(plan: Plan, run: Run) -> Plan:
    """Unless the user has set its duration, the load ends with the last episode, or when it has cost enough."""
    scale = run.program.scale
    virtual = replace(plan.virtual, poll_ns=scale.poll_ns, outlasts_episodes=run.is_duration_fixed)
    duration_ns = closing_ns = run.duration_ns
    if run.is_duration_fixed:
        closing_ns = max(duration_ns // 2, duration_ns - run.closing.time_ns(scale))
    else:
        duration_ns += run.closing.time_ns(scale)
    if run.closing.episodes:
        virtual = replace(virtual, closing_ns=closing_ns)
    if run.circumstances.is_dense and not run.program.has_clients:
        virtual = replace(virtual, usual_end_ns=duration_ns)
        duration_ns += max(scale.duration_ns, LEAST_OVERTIME_NS)
    virtual = replace(virtual, max_calls=0 if run.is_duration_fixed else _max_calls(run.progress))
    return replace(plan, duration_ns=duration_ns, virtual=virtual)


def _narrowed(program: Program, progress: Progress, avoided: Collection[str]) -> Program:
    """Without the faults that trigger a finding, and those that would meet nothing."""
    model = avoidance.model_without(program.model, avoided)
    if program.scale.pace.streams_only:
        model = replace(model, kinds=model.kinds - {"duplicate"})
    elif not progress.campaign.has_tcp:
        model = replace(model, kinds=model.kinds - {"reset"})
    return program._replace(model=model)


def _circumstances(program: Program, seed: int, asked: PlanOptions) -> Circumstances:
    progress = asked.progress or Progress()
    # The first run spends its time on the aims, and most other circumstances leave little for chains with crashes.
    if progress.runs == 1 and has_many_families(program):
        return Circumstances()
    is_first = asked.progress is not None and not progress.runs
    turn = seed - progress.storms.runs
    circumstances = circumstances_of(program, turn, is_first=is_first)
    if program.has_clients and circumstances.links == Links.LOSSY:  # their calls would only time out
        circumstances = circumstances._replace(links=Links.USUAL)
    if not asked.duration_ns and not asked.rate:  # a theme sets both
        circumstances = with_theme(circumstances, program, turn, progress)
    if circumstances.is_dense and (asked.duration_ns or asked.rate):  # a dense load sets both
        circumstances = circumstances._replace(load=HEAVY)
    return circumstances


def _max_calls(progress: Progress) -> int:
    """A long search begins with short runs, so that it soon has tried each circumstance."""
    if not progress.campaign.starts_short:
        return RUN_CALLS
    return min(RUN_CALLS, FIRST_RUN_CALLS + progress.runs * MORE_CALLS_PER_RUN)


def _extra_rate(system: System, scale: TimeScale, values_per_s: float) -> float:
    if "surge" in system.excluded_faults:
        return 0
    spare_rate = system.max_rate - OPERATIONS_PER_VALUE * values_per_s
    return max(0, min(spare_rate, scale.rate(max(BRISK)) - values_per_s))


def _printed(plan: Plan) -> Printed:
    system = system_of(plan)
    has_instance = "instance" in re.compile(system.promised).groupindex or system.single_decree
    has_promises = bool(system.promised and system.accepted)
    return Printed(
        votes=bool(system.accepted),
        promises=has_promises,
        promises_in_instance=has_promises and has_instance,
        single_decree=system.single_decree,
        takes_values=bool(load_hook(system)),
        claims_progress=PROGRESS not in system.waived,
        skips_instances=system.skips_instances,
    )


def _operator(system: System) -> Operator:
    undoes = undoing_actions(system)
    undone_by = {done: undo for undo, done in undoes.items()}
    removals = tuple(removing_actions(system.removes_node, undoes))
    return Operator(tuple(system.actions), undone_by, defines_digest(system), removals)


def _aims(program: Program, progress: Progress) -> list[aims.Aim]:
    """What a PASS would mark NEVER, or nearly so, and what turns the suspicious steps of earlier runs into violations."""
    counts = situations.observable(progress.situations)
    if not program.printed.votes:
        return []
    rare = [aim for name, aim in AIMS.items() if counts.get(name, RARE_BELOW if progress.runs else 0) < RARE_BELOW]
    return rare + [aim for name, followers in _AIMS_AT_SUSPICION.items() if counts.get(name) for aim in followers]


def with_patience(plan: Plan, scale: TimeScale) -> Plan:
    """A slow program gets more than the default times, but a fast one does not get less."""
    system = system_of(plan)
    declared = own_members(type(system)).keys() | vars(system).keys()
    if "recovery_s" not in declared:
        plan = replace(plan, settle_ns=max(plan.settle_ns, scale.recovery_ns))
    if "operation_timeout_s" not in declared:
        timeout_ns = max(plan.timing.operation_timeout_ns, scale.timeout_ns)
        plan = replace(plan, timing=replace(plan.timing, operation_timeout_ns=timeout_ns))
    return plan


def _with_competing_load(plan: Plan, clients: int | None, rate: float, *, offers_again: bool) -> Plan:
    """Every node that takes values gets one at the same moment, from the first election on."""
    load = replace(plan.workload, clients=clients or _competitors(plan), rate=rate)
    load = replace(load, warms_up=False, offers_again=offers_again)
    return replace(plan, workload=load, virtual=replace(plan.virtual, limits_bursts=True, end_early=True))


def _with_competing_clients(plan: Plan, asked: PlanOptions, values_per_s: float) -> Plan:
    """Aimed reads visit the nodes that are away, so no client needs to stay with one."""
    clients = asked.clients or _competitors(plan)
    rate = asked.rate or min(OPERATIONS_PER_VALUE * values_per_s, system_of(plan).max_rate)
    load = replace(plan.workload, clients=clients, rate=rate, together=clients, pinned=False, stand_ins=clients > 1)
    return replace(plan, workload=load, virtual=replace(plan.virtual, limits_bursts=True, end_early=True))


def _competitors(plan: Plan) -> int:
    system = system_of(plan)
    roles = node_roles(system, plan.cluster.nodes)
    takers = sum(role in client_roles(system) for role in roles) or plan.cluster.nodes
    return max(2, takers)


def recovery_fields(base: Plan, number: int, duration_ns: int) -> dict[str, Any]:
    """One of the gate's plans: a single fault that the system claims to tolerate, and time to recover."""
    model = planned_fault_model(base)
    kinds = sorted(model.kinds & {"kill", "pause", "partition"})
    faults = one_by_one(model, kinds, number, duration_ns // 2)
    return {"seed": number, "duration_ns": duration_ns, "faults": [faults[number % len(faults)]] if faults else []}
