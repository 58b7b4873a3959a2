"""The costs of a user's system, as virtual time observes them."""

import re
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from statistics import median
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.lines.coverage import read_coverage
from harness.programs.virtual.kernel.call_log import count_calls
from harness.record.rows import TIMED_OUT, RecordedRun
from harness.record.safety import is_stall_rule
from harness.record.wire import WIRE
from harness.regression.decision import RECOVERY
from harness.regression.known_failures import known_findings_of
from harness.regression.samples import Cost
from harness.regression.system.bench import Bench
from harness.regression.system.cost_names import AT_ENTRY, LAG, LOST, MEAN, SLOWEST
from harness.regression.system.failover import AFTER_KILL, FAILOVER, measure_failover
from harness.regression.system.repeated_failover import REPEATED_FAILOVER, measure_repeated_failover, removals_in_turn
from harness.regression.system.restart import CATCH_UP, CLUSTER_RESTART, KILL, SERVES, fault_of, measure_restart
from harness.regression.system.runs import CostRun, recorded
from harness.regression.system.scope.aspects import Seen
from harness.regression.system.scope.comparison import watched_lines
from harness.regression.system.service import Amounts
from harness.runs.opened_files import opened_in
from harness.system_kind import kind_for
from nemesis.faults import Fault
from nemesis.plan import SECOND, Plan

SYNCS = "syncs per command"
WRITTEN = "bytes written per command"
MESSAGES = "messages per command"
SENT = "bytes sent per command"
CALLS = "system calls per command"
MEMORY = "memory kept"
GROWTH = "memory growth"
MEDIAN = "median latency"
COSTS = (
    Cost(SYNCS, "", 0.05, slack=0.01),
    Cost(WRITTEN, "bytes", 0.05, slack=1),
    Cost(MESSAGES, "", 0.03),
    Cost(SENT, "bytes", 0.05),
    Cost(CALLS, "", 0.10),
    Cost(MEMORY, "bytes", 0.15, slack=250_000),
    Cost(GROWTH, "bytes", 0.25, slack=500_000),
    Cost(MEDIAN, "ns", 0.05),
    Cost(AT_ENTRY, "ns", 0.15, slack=1_000_000),
    Cost(SLOWEST, "ns", 0.15, slack=1_000_000),
    Cost(LOST, "share", 0.10, slack=0.01),
)
SCENARIOS: dict[str, dict[str, Any]] = {
    "steady load": {"duration": "2s", "workload": {"rate": 200.0}},
    "heavy load": {"duration": "500ms", "workload": {"rate": 2000.0, "clients": 32}},
}
"""Under heavy load, a system that batches shows whether it still does."""
CLIENTS = "clients"
IN_PIPES = "between processes"

SHORT_FAULTS = "short faults"
LATE_MESSAGES = "late messages"
SHORT_FAULTS_FIELDS: dict[str, Any] = {"duration": "3s"}
_MEAN = Cost(MEAN, "ns", 0.50, slack=10_000_000)
_LAG = Cost(LAG, "ns", 0.50, slack=20_000_000)
_LOST = Cost(LOST, "share", 0.50, slack=0.05)
_SERVES = Cost(SERVES, "ns", 0.30, slack=100_000_000)
COSTS_UNDER_FAULTS = {
    FAILOVER: (
        Cost(RECOVERY, "ns", 0.20, slack=10_000_000),
        Cost(AFTER_KILL, "ns", 0.20, slack=10_000_000),
        _MEAN,
        _LOST,
    ),
    REPEATED_FAILOVER: (Cost(RECOVERY, "ns", 0.50, slack=100_000_000),),
    KILL: (Cost(CATCH_UP, "ns", 0.30, slack=100_000_000), _SERVES, _MEAN, _LOST),
    CLUSTER_RESTART: (_SERVES,),
    SHORT_FAULTS: (_MEAN, _LAG, _LOST),
    LATE_MESSAGES: (_MEAN, _LAG, _LOST),
}
"""Faults make a cost vary, so these tolerances are wide."""


def measure_costs(bench: Bench, scenario_and_seed: tuple[str, int]) -> CostRun:
    """Call this in a worker of the build. Raises Violated, UserError or HarnessFault.

    An older build's run with faults is measured even if it breaks a rule.
    """
    scenario, seed = scenario_and_seed
    if scenario == FAILOVER:
        return measure_failover(bench, seed)
    if scenario == REPEATED_FAILOVER:
        return measure_repeated_failover(bench, seed)
    if scenario in (KILL, CLUSTER_RESTART):
        return measure_restart(bench, scenario, seed)
    if scenario in (SHORT_FAULTS, LATE_MESSAGES):
        return _under_short_faults(bench, scenario, seed)
    scenarios = kind_for(bench.first_plan).cost_scenarios()
    plan = bench.slowed(bench.plan(scenarios[scenario] | {"seed": seed}, f"the scenario {scenario!r}"))
    plan = replace(plan, virtual=replace(plan.virtual, lazy_leader=True))  # polls would count as the system's costs
    plan = kind_for(plan).with_cost_load(plan)
    with recorded(bench, plan, scenario, measures_memory=True) as (directory, results):
        rule = results.violations[0].rule if results.violations else ""
        if rule and bench.store is None and not known_findings_of(plan, rule, bench.known, results.backend):
            has_only_stalled = all(is_stall_rule(violation.rule) for violation in results.violations)
            rate = plan.workload.rate if has_only_stalled else 0
            return CostRun({}, results.violations[0].sentence, rule=rule, excessive_rate=rate)
        usage = results.environment.get("usage", ())
        counts_pipes = kind_for(plan).has_inner_agents(plan.cluster)
        sample = costs_of(directory, *usage, counts_pipes=counts_pipes) if len(usage) == 2 else {}
        if len(usage) == 2 and not results.counts["operations"]:
            instances = sum(check.stats.get("compared", 0) for check in results.checks)
            sample = (
                _resources(directory, usage[0], usage[1], instances, counts_pipes=counts_pipes) if instances else {}
            )
        sentence = "" if sample else f"virtual time observed no successful operation: {results.sentence}"
        if sample:
            sample |= bench.service().without_faults(Case(RecordedRun(directory), plan))
        if bench.fit.without_tracer:
            sample = {name: parts for name, parts in sample.items() if name not in (MEMORY, GROWTH)}
        opened = opened_in(results.environment)
        seen = Seen(
            watched_lines(directory, plan, bench.watched), _contacted(directory, usage[0]["time_ns"] if usage else 0)
        )
        rate = kind_for(plan).excessive_rate(plan, directory)
        return CostRun(sample, sentence, read_coverage(directory), opened, seen=seen, rule=rule, excessive_rate=rate)


def with_easing_load(plan: Plan) -> Plan:
    """The load slows down after the measurement, so that a saturated system can work off its backlog."""
    operations = plan.workload.rate * plan.duration_ns / SECOND
    return replace(plan, workload=replace(plan.workload, slows_down=1 / operations))


def has_timeouts(run: Path) -> bool:
    return any(row.error == TIMED_OUT for row in RecordedRun(run).history())


def scenarios_with_faults(bench: Bench) -> list[str]:
    """Those that the system's declarations allow, apart from the failover."""
    names = [REPEATED_FAILOVER] if removals_in_turn(bench) else []
    names += [name for name in (KILL, CLUSTER_RESTART) if fault_of(bench, name)]
    names += [name for name in (SHORT_FAULTS, LATE_MESSAGES) if _short_faults(bench, name, SECOND)]
    return names


def _short_faults(bench: Bench, scenario: str, duration_ns: int) -> list[Fault]:
    service = bench.service()
    return service.short_faults(duration_ns) if scenario == SHORT_FAULTS else service.late_messages(duration_ns)


def _under_short_faults(bench: Bench, scenario: str, seed: int) -> CostRun:
    plan = bench.slowed(bench.plan(SHORT_FAULTS_FIELDS | {"seed": seed}, f"the scenario {scenario!r}"))
    plan = replace(plan, faults=tuple(_short_faults(bench, scenario, plan.duration_ns)))
    with recorded(bench, plan, scenario) as (directory, _):
        sample = bench.service().under_short_faults(Case(RecordedRun(directory), plan))
        return CostRun(sample, seen=Seen(watched_lines(directory, plan, bench.watched)))


def _contacted(run: Path, from_ns: int) -> int:
    """How many nodes got a message from the clients."""
    rows = msgspec.json.Decoder().decode_lines((run / WIRE).read_bytes())
    messages = (rest for kind, time_ns, _, *rest in rows if kind == "message" and time_ns >= from_ns)
    return len({target for source, target, *_ in messages if source == CLIENTS})


def costs_of(run: Path, before: Mapping[str, Any], after: Mapping[str, Any], *, counts_pipes: bool = False) -> Amounts:
    """The costs between two results of ``Simulation.usage``. Empty if no operation succeeded."""
    from_ns = before["time_ns"]
    until_ns = after["time_ns"]
    due, completed, latencies_ns = _latencies(run, from_ns, until_ns)
    if not latencies_ns:
        return {}
    # An operation that is in flight at the end has caused only a part of its costs, so it counts half.
    commands = (len(latencies_ns) + completed) / 2
    service = {MEDIAN: {"": median(latencies_ns)}, LOST: {"": 1 - len(latencies_ns) / due}}
    return _resources(run, before, after, commands, counts_pipes=counts_pipes) | service


def _resources(
    run: Path, before: Mapping[str, Any], after: Mapping[str, Any], commands: float, *, counts_pipes: bool
) -> Amounts:
    """The costs that need no history. Without one, each agreed instance counts as a command."""
    from_ns = before["time_ns"]
    until_ns = after["time_ns"]
    traffic = _traffic(run, from_ns, until_ns)
    if counts_pipes:
        traffic[MESSAGES][IN_PIPES] = after["pipe_writes"] - before["pipe_writes"]
        traffic[SENT][IN_PIPES] = after["pipe_bytes"] - before["pipe_bytes"]
    totals: dict[str, Mapping[str, int]] = {
        **traffic,
        WRITTEN: {"": after["written_bytes"] - before["written_bytes"]},
        CALLS: count_calls(run, from_ns, until_ns),
    }
    per_command = {name: {part: total / commands for part, total in parts.items()} for name, parts in totals.items()}
    return per_command | {
        MEMORY: {"": after["memory_bytes"]},
        GROWTH: {"": max(0, after["memory_bytes"] - before["memory_bytes"])},
    }


def _latencies(run: Path, from_ns: int, until_ns: int) -> tuple[int, int, list[int]]:
    """How many operations were due in the interval, how many succeeded within it, and the latencies of all successes."""
    due_ns: dict[tuple[int, int], int] = {}
    latencies_ns = []
    completed = 0
    for row in RecordedRun(run).history():
        if row.type == "invoke" and from_ns <= row.time_ns < until_ns:
            due_ns[row.process, row.seq] = row.intended_ns or row.time_ns
        elif row.type == "ok" and (row.process, row.seq) in due_ns:
            latencies_ns.append(row.time_ns - due_ns[row.process, row.seq])
            completed += row.time_ns < until_ns
    return len(due_ns), completed, latencies_ns


def _traffic(run: Path, from_ns: int, until_ns: int) -> dict[str, Counter[str]]:
    """Syncs by file, and messages by direction."""
    totals: dict[str, Counter[str]] = {SYNCS: Counter(), MESSAGES: Counter(), SENT: Counter()}
    for kind, time_ns, _, source, *rest in msgspec.json.Decoder().decode_lines((run / WIRE).read_bytes()):
        if not from_ns <= time_ns < until_ns:
            continue
        if kind == "sync":
            name = re.sub(r"[0-9a-f]*\d[0-9a-f]*", "*", rest[0])
            totals[SYNCS][f"file {name}" if name else "directories"] += 1
        elif kind == "message":
            target, size, *_ = rest
            direction = {source: "from clients", target: "to clients"}.get(CLIENTS, "between nodes")
            totals[MESSAGES][direction] += 1
            totals[SENT][direction] += size
    return totals
