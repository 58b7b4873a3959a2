"""The interface between generic code and one kind of system under test.

A plug-in is a TOML file in this directory, with the fields of ``Plugin``. Generic code never branches on the kind of
system. It gets the plan's plug-in from ``registry.py``, and reads a capability or calls an entry point.
"""

from pkgutil import resolve_name
from typing import Any

import msgspec


class EntryPoint:
    """An object named as ``module:name``. Its module is imported on first use."""

    def __init__(self, path: str) -> None:
        self.path = path

    def load(self) -> Any:
        return resolve_name(self.path)

    def __call__(self, *arguments: Any) -> Any:
        return self.load()(*arguments)


class PluginStrategy(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    about: str
    weight: float = 0.0
    """Its weight in the portfolio. With 0 it runs only when requested by name."""


class PluginBackend(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """``harness.backends.entry.BackendEntry`` describes these fields."""

    about: str
    code: str = ""
    deterministic: bool = False
    own_loop: EntryPoint | None = None
    plays_steps: bool = False


class Trial(msgspec.Struct, frozen=True):
    """The measurements that a plug-in takes of a system before its first run."""

    lifetime_ns: int | None = None
    """In real time: when its program has ended by itself."""
    options: dict[str, Any] = {}
    """Further options for generating its plans."""
    failed: Any = None
    """A plan that has broken a rule of safety. A campaign begins with it."""


class Plugin(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    name: str
    deployments: tuple[str, ...]
    """The values of ``plan.cluster.deployment`` that its systems use."""

    # Capabilities.

    chained_faults: bool = False
    """Whether faults can depend on how the run unfolds (``until``, ``from_ns``, ``storm``)."""
    traces_protocol: bool = False
    """Whether nodes report each protocol step.

    If so, triggers wait for steps instead of system calls and log lines.
    """
    has_simulator: bool = False
    """Whether deterministic runs happen in memory and start no programs."""
    has_system_file: bool = False
    """Whether a ``System`` describes it. Such a system has files, variables and secrets of its own."""
    checks_answers: bool = True
    """Whether the verdict rests on the clients' answers, so that a run needs some from the time of its faults."""
    children_are_agents: bool = False
    """Whether a fault on a forked process takes away one agent among many, and so leaves a majority."""
    checks_printed_lines: bool = False
    """Whether verdicts and latencies come from the logs, which then need exact times and the process of each line."""
    starts_own_nodes: bool = False
    """Whether its procedure starts every node, so that the backend starts none."""
    asks_one_node: bool = False
    """Whether each operation goes to a single node, so that its failure may say nothing about the others."""
    has_planted_bugs: bool = False
    sends_malformed_requests: bool = False
    inapplicable_faults: tuple[str, ...] = ()
    """Devices, kinds and variants of fault that its systems cannot have, and that a pass does not list as untried."""
    weak_reads: tuple[str, ...] = ()
    """The operations of its own workload that a node may answer without a quorum."""
    history_model: str | None = None
    """The model that an exported history names. None means the workload's model."""

    # System files.

    base_class: EntryPoint | None = None
    """The class whose subclasses are its system files, whatever they declare."""
    mistakes: EntryPoint | None = None
    """``(system) -> Iterable[str]``: what is wrong with the members that its base class adds to ``System``."""
    log_files: EntryPoint | None = None
    """``(system) -> tuple[str, ...]``: patterns for the files whose lines count as printed."""
    line_patterns: EntryPoint | None = None
    """``(system) -> tuple[str, ...]``: the regular expressions that its own checks look for in the logs."""
    starts_client_programs: EntryPoint | None = None
    """``(system) -> bool``: whether its own ``load`` starts programs of the user."""
    gaps: EntryPoint | None = None
    """``(system) -> Mapping``: the fields of ``advice.Gaps``, if the usual hooks do not apply."""

    # Planning. ``given`` holds the normalized options of the public API.

    tasks: EntryPoint
    """``(named, given, backend, simulated) -> TaskMaker``. ``simulated`` is set for ``torture simulate``."""
    with_options: EntryPoint
    """``(plan, given, note) -> Plan``: applies options to a user's plan. Raises UserError for those that do not fit."""
    steady_plan: EntryPoint
    """``(named, given) -> Plan``: the system as it is deployed, without faults and without variation by the seed."""
    with_defaults: EntryPoint | None = None
    """``(plan, system, clients, rate) -> Plan``: changes the plan without faults that any ``System`` gets."""
    with_faults: EntryPoint | None = None
    """``(plan, asked) -> Plan | None``: generates its faults, or leaves them to a strategy. ``asked`` is a ``PlanOptions``."""
    warnings: EntryPoint | None = None
    """``(plan) -> Iterable[str]``: likely mistakes in the system's definition."""
    trial: EntryPoint | None = None
    """``(plan, backend, store, limit_s) -> Trial``: tries the system before the faults. Raises UserError for a mistake."""
    tolerates: EntryPoint | None = None
    """``(plan, kind) -> bool``: whether shrinking may bring a fault of this kind into the plan. None means never."""
    strategies: dict[str, PluginStrategy] = {}
    """The strategies that only this plug-in's systems use."""
    strategy_package: str = ""
    """The package that has a module for each of these strategies, unless ``nemesis.strategies`` has it."""

    # Running.

    backends: dict[str, PluginBackend] = {}
    """The backends that this plug-in adds to the generic ones, the default first."""
    procedure: EntryPoint
    """Its ``Procedure`` class."""
    load: EntryPoint | None = None
    """``(queue, plan text, cluster, directory)``: the load process, if its procedure asks for the plug-in's name."""
    runner: EntryPoint
    """``(backend) -> Runner``."""
    measure: EntryPoint
    """``(plan) -> Measured``: runs the plan deterministically, and measures it for the regression gate."""
    recovery_plan: EntryPoint | None = None
    """``(base plan, number, duration_ns) -> fields``: a plan of the gate, if the usual ones do not fit its systems."""
    cost_scenarios: dict[str, dict[str, Any]] = {}
    """Likewise, the fields of the gate's plans without faults."""
    service: EntryPoint = EntryPoint("harness.regression.system.service:Service")
    """``(first plan of a search) -> Service``, with which the gate measures a failover."""
    gate_budget_s: float = 90.0
    """The processor time of each job in the gate's search of a user's system, unless ``--budget`` is given."""

    # Shrinking.

    has_own_steps: EntryPoint | None = None
    """``(plan) -> bool``: whether the next three apply to this plan."""
    reduce: EntryPoint | None = None
    """``(best)``: shrinks a plan, if the usual steps do not fit. Such plans are not packed either."""
    adjust_variation: EntryPoint | None = None
    """``(plan) -> Plan``: lets a variation of a shrunk plan fail as that did."""
    at_pace: EntryPoint | None = None
    """``(plan, pace, waits) -> Paced``: fits a stored plan to the pace that the trial has measured on a later build."""

    # Checking.

    check: EntryPoint
    """``(case) -> Sequence[CheckResult]``."""
    explain: EntryPoint
    """``(plan, run, symptom, scratch, progress) -> Explanation``, for `torture explain`."""
    outage_witness: EntryPoint = EntryPoint("harness.checkers.outages.black_box:BlackBoxWitness")
    """``(case) -> Witness``, which finds the causes of outages. By default it has only the harness's own evidence."""
    outages: EntryPoint | None = None
    """``(case) -> Availability``, for a run whose history is not empty. By default, outages follow from the history."""
    terms: EntryPoint | None = None
    """``(case) -> list[Term]``: who led when, for the plots, if the nodes neither trace it nor can be asked."""
    counts: EntryPoint | None = None
    """``(case) -> Mapping``: additional counts for results.json."""
    not_tried: EntryPoint | None = None
    """``(case, untried faults, checks) -> tuple[str, ...]``: what a pass lists as not tried, if not those faults."""
    why_faults_missed: EntryPoint | None = None
    """``(case) -> str``: a clause that may explain faults without effect, or ""."""
    disputed_instance: EntryPoint | None = None
    """``(violation) -> str``: the instance whose ballots explain the violation, or ""."""
    dispute_account: EntryPoint | None = None
    """``(subject, evidence) -> account``: explains that instance; see ``harness/failures/explaining/black_box.py``."""
    slots: EntryPoint | None = None
    """``(run model) -> Slots | None``: the report's grid of learned values, if the nodes trace no protocol."""
    excused_calls: EntryPoint | None = None
    """``(case) -> frozenset[int]``: the indexes of the calls whose wrong results an injected fault explains."""
    coverage_points: EntryPoint | None = None
    """A dictionary with the name and description of each coverage point that is known before any run."""

    @property
    def client_code(self) -> list[EntryPoint]:
        """The entry points that a client process may call.

        Virtual time imports them in advance, because an import would change the run.
        """
        return [entry for entry in (self.base_class, self.mistakes, self.load) if entry]
