"""Generate the plan for a run of a user's system from the options.

``base_plan`` takes the cluster and the timeouts from the system. ``plan_for`` adds a strategy's faults, and all that
varies with the seed. The default strategy, ``storm``, only leaves its settings in the plan: it generates its faults
during the run, one *episode* (fault scenario) at a time.
"""

import math
import time
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import UserError
from harness.host.run_cache import caching_for_run
from harness.runs.opened_files import planned_cluster
from harness.system_kind import kind_declared_by, kind_for
from harness.systems.launching.container import image_digests
from harness.systems.loading import from_plan
from harness.systems.loading.declared import must_have_quorums, quorums_of
from harness.systems.loading.find import load, must_have_packages, named, parse_settings
from harness.systems.loading.hooks import default_nodes, default_workload, node_roles, other_sizes, trusted_names
from harness.systems.own_code.own_files import is_own_file
from harness.systems.planned_load import PlannedLoad
from harness.systems.settings import drawn_settings
from harness.systems.system import System, offers, set_planned_load
from harness.workloads.catalogue import WORKLOADS, find_workload, likely_workload, specified_workload, with_options
from harness.workloads.extras import drawn_extras
from nemesis.draws import choice, stream
from nemesis.faults.clock_dates import fixed_date
from nemesis.plan import SECOND, SHORT_BACKLOG, Cluster, Pace, Plan, Storm, SystemUsed, Virtual, Workload, validate
from nemesis.plan.validation import PROCESSOR_S_TEXT, SIZES_MB, SIZES_MB_TEXT, is_name
from nemesis.strategies import generate
from nemesis.strategies.explored import Progress
from nemesis.strategies.frame import Frame
from nemesis.strategies.loads import varied_load
from nemesis.strategies.torture import TIMING
from nemesis.tolerance import storage_promises
from nemesis.tolerance.excluded_faults import ruled_out
lazy from harness.programs.servers.specifications.examples import Examples, examples_for
lazy from harness.programs.servers.specifications.keys import PROVABLE_UNANSWERED, keys_retire
lazy from harness.runs.own_workload import check_workload

DEFAULT_STRATEGY = "storm"
RATE = 200.0
APPLICATION_LOAD = Workload(clients=2, rate=2.0)
"""Its episodes bring their own calls. A heavier load would queue up at slow workers, and take the aimed faults."""
VIRTUAL_NS = 10 * SECOND
"""Default length of a ``storm`` run in virtual time, where many short runs find more bugs than a few long ones."""
SHORTEST_NS = SECOND
"""The length of a run that may end after any episode, because its keys cannot retire."""
REAL_TIME_EPISODES = 6
VIRTUAL_EPISODES = 12
"""Without ``--duration``, a run is extended until this many episodes are over."""
SET_UP_NS = 5 * SECOND
"""The duration of a run without faults, which checks the system file."""
EVICTION_SHARE = 0.25
"""The share of generated plans in which memory pressure evicts the pages of a failed sync."""
FIRST_BOOT_SHARE = 1 / 3
"""With ``test_first_boot``: the share of runs in which a power cut can lose the files of the first start."""
SEEDS_PER_OTHER_SIZE = 4
"""One in this many seeds gets another of the system's ``cluster_sizes``."""
SPLIT_SHARES = (0.0, 0.01, 0.05, 0.2)
SOCKET_BUFFERS = (0, 0, 0, 0, 32_768, 4096)
"""The seed chooses ``Virtual.split_share`` and ``Virtual.socket_buffer_bytes`` from these."""


class PlanOptions(msgspec.Struct, frozen=True):
    """The options of ``torture run --system …``; None: not given."""

    system: str | SystemUsed
    """As ``--system`` takes it, or already resolved."""
    settings: tuple[str, ...] = ()
    """Each has the form NAME=VALUE."""
    workload: str | None = None
    strategy: str = DEFAULT_STRATEGY
    seed: int | None = None
    nodes: int | None = None
    duration_ns: int | None = None
    kinds: tuple[str, ...] | None = None
    """The kinds of fault to inject. An empty tuple means no faults."""
    clients: int | None = None
    rate: float | None = None
    name: str | None = None
    keys: int | None = None
    mix: str | None = None
    """The operations' shares, as F=SHARE,…"""
    virtual: bool = False
    settle_ns: int | None = None
    pace: Pace | None = None
    """The program's latency and timeouts, as measured by its trial."""
    progress: Progress | None = None
    """What the campaign of a user's Paxos has played so far. The campaign updates it."""


def system_used(asked: PlanOptions) -> SystemUsed:
    """Return the system with its settings, as a plan stores it. Raises UserError."""
    if isinstance(asked.system, str):
        return named(asked.system, asked.settings)
    return replace(asked.system, settings=asked.system.settings | parse_settings(asked.settings))


def base_plan(asked: PlanOptions) -> Plan:
    """Return the plan to which a strategy adds faults. Raises UserError if the system cannot be used."""
    used = system_used(asked)
    system = load(used)
    must_have_packages(system)
    used = replace(used, images=image_digests(used, system))
    used = replace(used, workload=_workload_spec(asked, used, system) or used.workload)
    set_planned_load(system, PlannedLoad(used.workload))  # the faults that it excludes may depend on the workload
    rate = min(RATE, system.max_rate) if asked.rate is None else asked.rate
    workload = Workload(clients=asked.clients or Workload().clients, rate=rate, max_waiting=SHORT_BACKLOG)
    nodes = asked.nodes or default_nodes(system)
    must_have_quorums(system, node_roles(system, nodes))
    plan = Plan(
        name=asked.name or run_name(used.name),
        cluster=Cluster("system", nodes),
        settle_ns=int((system.recovery_s + _extra_recovery_s(used.workload)) * SECOND),
        timing=replace(TIMING, operation_timeout_ns=int(system.operation_timeout_s * SECOND)),
        workload=workload,
        final_power_cut="power" not in ruled_out(system.excluded_faults),
        spares_parents="kill" in system.excluded_faults and "kill" not in (asked.kinds or ()),
        system=replace(used, plugin="", has_clients=False),
        durable_first_boot=not system.test_first_boot,
        virtual=Virtual(
            start_date=_start_date(system, used),
            memory_mb=_size(system, used, "memory_mb"),
            disk_mb=_size(system, used, "disk_mb"),
            processor_s=_processor_s(system, used),
            busy_waits=system.busy_waits,
            cached_failed_pages=storage_promises.DROPS_FAILED_PAGES not in system.storage_promises,
        ),
    )
    return kind_declared_by(system).with_defaults(plan, system, asked.clients, asked.rate)


def _workload_spec(asked: PlanOptions, used: SystemUsed, system: System) -> str:
    """The workload as NAME@OPTIONS, such as ``append@serializable,keys=20``. Either part may be missing."""
    name, separator, options = (asked.workload or used.workload).partition("@")
    name = name or default_workload(system, used.directory)
    if separator and "@" in name:  # the default workload has options of its own
        separator = ","
    spec = with_options(name + separator + options, asked.keys, asked.mix)
    if spec and not spec.startswith("@"):
        workload = find_workload(spec)  # raises if it is unknown
        if is_own_file(name):
            check_workload(name, workload)
    return spec


def _examples(plan: Plan, seed: int) -> Examples:
    workload = specified_workload(from_plan.system_used(plan).workload)
    return examples_for(workload.description, seed) if workload else {}


def _has_lasting_keys(plan: Plan) -> bool:
    workload = specified_workload(from_plan.system_used(plan).workload)
    return workload is not None and workload.description.linearizable and not keys_retire(workload.description)


def _extra_recovery_s(spec: str) -> float:
    workload = likely_workload(spec)
    return workload.extra_recovery_s() if workload else 0.0


def _size(system: System, used: SystemUsed, name: str) -> int:
    size = getattr(system, name)
    if type(size) is not int or size not in SIZES_MB:
        raise UserError(f"{used.name}: {name}: {SIZES_MB_TEXT}, not {size!r}")
    return size


def _processor_s(system: System, used: SystemUsed) -> float:
    limit_s = system.processor_s
    if type(limit_s) not in (int, float) or not 0 <= limit_s < math.inf:
        raise UserError(f"{used.name}: processor_s: {PROCESSOR_S_TEXT}, not {limit_s!r}")
    return float(limit_s)


def _start_date(system: System, used: SystemUsed) -> str:
    try:
        return fixed_date(system.start_date)
    except ValueError as error:
        raise UserError(f'{used.name}: start_date: {error}; "today" is allowed too') from None


def processor_counts(system: System) -> tuple[int, ...]:
    counts: object = system.processors
    if isinstance(counts, int):
        counts = (counts,)
    if isinstance(counts, tuple | list) and counts and all(type(count) is int and 0 < count <= 64 for count in counts):
        return tuple(counts)
    raise UserError(f"{system.name}: processors must be numbers from 1 to 64, such as (1, 4), not {counts!r}")


def _virtual(plan: Plan, system: System) -> Virtual:
    """The simulated machines and network, which vary with the seed."""
    processors = choice(stream(f"{plan.seed}/virtual/processors"), processor_counts(system))
    virtual = replace(plan.virtual, processors=processors)
    if not system.whole_messages:
        draw = stream(f"{plan.seed}/virtual/network")
        virtual = replace(
            virtual, split_share=choice(draw, SPLIT_SHARES), socket_buffer_bytes=choice(draw, SOCKET_BUFFERS)
        )
    if stream(f"{plan.seed}/virtual/page cache")() < EVICTION_SHARE:
        virtual = replace(virtual, cached_failed_pages=False)
    is_search = plan.storm is not None
    lazy_leader = is_search or not plan.faults
    return replace(virtual, lazy_leader=lazy_leader, end_early=True, limits_bursts=is_search)


def _with_varied_size(base: Plan, seed: int) -> Plan:
    """The sizes take turns, because a short campaign has too few runs to leave them to chance."""
    system = from_plan.system_of(base)
    sizes = other_sizes(system)
    for size in sizes:
        node_roles(system, size)  # raises with every seed if the roles do not fit
    turn, place = divmod(seed, SEEDS_PER_OTHER_SIZE)
    if not sizes or place != SEEDS_PER_OTHER_SIZE - 1:
        return base
    return replace(base, cluster=replace(base.cluster, nodes=sizes[turn % len(sizes)]))


@caching_for_run()
def plan_for(asked: PlanOptions, *, validates_episodes: bool = True) -> Plan:
    """Generate the complete plan. Raises UserError if the system cannot be used, or no such plan can be made.

    Validating the episodes costs as much as generating them, and the run validates the whole plan anyway.
    """
    base = base_plan(asked)
    seed = asked.seed if asked.seed is not None else int(time.time()) % 1_000_000
    base = _with_settings(replace(base, seed=seed))
    base = replace(base, workload=replace(base.workload, examples=_examples(base, seed)))
    plan = kind_for(base).with_faults(base, asked) or _with_strategy(base, asked)
    checked_faults = tuple(fault for fault in plan.faults if validates_episodes or not fault.episode)
    validate(replace(plan, faults=checked_faults))
    return plan


def _with_settings(plan: Plan) -> Plan:
    used = from_plan.system_used(plan)
    settings = drawn_settings(load(used).settings, plan.seed) | used.settings
    return replace(plan, system=replace(used, settings=settings))


def _with_strategy(base: Plan, asked: PlanOptions) -> Plan:
    seed = base.seed
    # Other strategies and the faults that the user names may need the usual size, as a partition does.
    if asked.nodes is None and asked.kinds is None and asked.strategy == DEFAULT_STRATEGY:
        base = _with_varied_size(base, seed)
    frame = Frame(
        base,
        deployment="system",
        nodes=base.cluster.nodes,
        duration_ns=asked.duration_ns,
        settle_ns=base.settle_ns,
        workload=base.workload,
    )
    plan = _with_fair_heal(generate(asked.strategy, seed, frame))
    tests_first_boot = not base.durable_first_boot and stream(f"{seed}/first boot")() < FIRST_BOOT_SHARE
    plan = replace(plan, durable_first_boot=not tests_first_boot)
    if plan.storm is not None:
        plan = _storm(plan, asked)
    elif asked.kinds is not None:
        plan = _with_only(plan, set(asked.kinds), asked)
    used = from_plan.system_used(plan)
    if not used.workload:
        plan = replace(plan, workload=replace(plan.workload, extras=drawn_extras(seed)))
    if asked.virtual:
        plan = replace(plan, virtual=_virtual(plan, load(used)))
    return plan


def _with_fair_heal(plan: Plan) -> Plan:
    """A minority stays broken after the faults only if the system promises to do without it."""
    if plan.heal == "all":
        return plan
    system = from_plan.system_of(plan)
    quorums = quorums_of(system, planned_cluster(plan, system)) if system.quorum_sizes else []
    minority = (plan.cluster.nodes - 1) // 2
    can_spare_minority = bool(quorums) and all(len(nodes) - minority >= size for nodes, size in quorums)
    return plan if system.failover_s and can_spare_minority else replace(plan, heal="all")


def _storm(plan: Plan, asked: PlanOptions) -> Plan:
    """Configure a ``storm``, whose faults are generated during the run.

    Options that the user left out vary with the seed.
    """
    if asked.kinds == ():
        return _with_only(replace(plan, storm=None), set(), asked)
    load_is_fixed = asked.rate is not None or asked.clients is not None  # a surge would exceed what the user chose
    surges = not load_is_fixed and _has_surges(plan, asked)
    varied = varied_load(plan.seed, asked.virtual, surges)
    if asked.virtual and surges and trusted_names(from_plan.system_of(plan)):
        varied = APPLICATION_LOAD
    rate = min(varied.rate, from_plan.system_of(plan).max_rate) if asked.rate is None else asked.rate
    load = replace(plan.workload, clients=asked.clients or varied.clients, rate=rate)
    surges_would_be_idle = not asked.kinds and not _has_surges(plan, asked)
    usual_episodes = VIRTUAL_EPISODES if asked.virtual else REAL_TIME_EPISODES
    usual_ns = VIRTUAL_NS if asked.virtual else plan.duration_ns
    stays_provable = asked.virtual and not asked.duration_ns and _has_lasting_keys(plan)
    return replace(
        plan,
        storm=replace(
            plan.storm or Storm(),
            kinds=tuple(dict.fromkeys(asked.kinds or ())),
            scenarios=1 if asked.duration_ns else usual_episodes,
            without=("surge",) if load_is_fixed or surges_would_be_idle else (),
            fits_rate=asked.rate is None,
            max_unanswered=PROVABLE_UNANSWERED if stays_provable else 0,
        ),
        workload=load,
        duration_ns=asked.duration_ns or (SHORTEST_NS if stays_provable else usual_ns),
        final_power_cut=plan.final_power_cut if asked.kinds is None else "power" in asked.kinds,
    )


def _has_surges(plan: Plan, asked: PlanOptions) -> bool:
    """Whether the plan can use load surges. If the workload is not known yet, assume the register workload."""
    used = from_plan.system_used(plan)
    system = load(used)
    name = used.workload.partition("@")[0]
    if not name:
        offered = set(offers(system))
        supported = (candidate for candidate, workload in WORKLOADS.items() if offered.issuperset(workload.needs))
        name = next(supported, "register")
    allowed = "surge" in asked.kinds if asked.kinds else "surge" not in system.excluded_faults
    return allowed and find_workload(name).stateless_clients


def _with_only(plan: Plan, wanted: set[str], asked: PlanOptions) -> Plan:
    """Keep only the wanted kinds of fault. Without any, the plan is a short run that checks the setup."""
    faults = tuple(fault for fault in plan.faults if fault.kind in wanted)
    if wanted and not faults:
        raise UserError(
            f"strategy {asked.strategy} with seed {plan.seed} generates no {' or '.join(sorted(wanted))} in this run; "
            "leave out --strategy: the default one generates every kind"
        )
    short_ns = plan.duration_ns if wanted or asked.duration_ns else SET_UP_NS
    return replace(plan, faults=faults, duration_ns=short_ns, final_power_cut="power" in wanted)


def run_name(system: str) -> str:
    name = Path(system.partition(".py")[0]).name
    return name if is_name(name) else "system"
