"""The costs of a user's system, as virtual time observes them in a run without faults."""

import re
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.backends.lines.coverage import Coverage, read_coverage
from harness.backends.virtual.kernel.call_log import count_calls
from harness.errors import HarnessFault
from harness.failures.reproducing.backend_choice import deterministic_backend
from harness.plugins.registry import plugin_for
from harness.record.results import Verdict
from harness.record.rows import RecordedRun
from harness.record.scrubbing import WIRE
from harness.regression.provenance import Provenance, checking
from harness.regression.samples import Cost
from harness.regression.system.evidence import keep_run
from harness.runs.execute import execute
from harness.runs.opened_files import opened_in
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions, base_plan
from harness.temporary import TemporaryDirectory

SYNCS = "syncs per command"
WRITTEN = "bytes written per command"
MESSAGES = "messages per command"
SENT = "bytes sent per command"
CALLS = "system calls per command"
MEMORY = "memory kept"
GROWTH = "memory growth"
MEDIAN = "median latency"
LOST = "operations lost"
COSTS = (
    Cost(SYNCS, "", 0.05, slack=0.01),
    Cost(WRITTEN, "bytes", 0.05, slack=1),
    Cost(MESSAGES, "", 0.03),
    Cost(SENT, "bytes", 0.05),
    Cost(CALLS, "", 0.10),
    Cost(MEMORY, "bytes", 0.15, slack=250_000),
    Cost(GROWTH, "bytes", 0.25, slack=500_000),
    Cost(MEDIAN, "ns", 0.05),
    Cost(LOST, "share", 0.10, slack=0.01),
)
SCENARIOS: dict[str, dict[str, Any]] = {
    "steady load": {"duration": "2s", "workload": {"rate": 200.0}},
    "heavy load": {"duration": "500ms", "workload": {"rate": 2000.0, "clients": 32}},
}
"""Under heavy load, a system that batches shows whether it still does."""
CLIENTS = "clients"

Amounts = dict[str, dict[str, float]]
"""A ``Sample`` that can be stored."""


class CostRun(NamedTuple):
    sample: Amounts
    """Empty if the run could not be measured; ``sentence`` then says why."""
    sentence: str = ""
    rule: str = ""
    directory: str = ""
    """The kept run, if it broke a rule."""
    coverage: Coverage = Coverage()
    opened: Mapping[str, str] = {}
    """Path -> hash of the files that it used."""


def measure_costs(
    provenance: Provenance | None, asked: PlanOptions, store: Path | None, scenario_and_seed: tuple[str, int]
) -> CostRun:
    """Call this in a worker of the build. A failed run is kept in ``store``. Raises UserError or HarnessFault."""
    scenario, seed = scenario_and_seed
    scenarios = plugin_for(base_plan(asked)).cost_scenarios or SCENARIOS
    fields = scenarios[scenario] | {"seed": seed, "final_power_cut": False}
    plan = complete_plan(msgspec.json.encode(fields), f"the scenario {scenario!r}", asked)
    # Polls for the leader would count as the system's costs, and a disk whose speed varies with the seed as noise.
    plan = replace(plan, virtual=replace(plan.virtual, lazy_leader=True, typical_speeds=True))
    with TemporaryDirectory() as scratch:
        with checking(provenance, plan):
            done = execute(plan, scratch, backend=deterministic_backend(plan), report=False)
            results = done.results
            if results.interrupted:
                raise KeyboardInterrupt
            if results.verdict is Verdict.ERROR:
                raise HarnessFault(f"scenario {scenario!r}: {results.sentence}")
        if results.violations:
            first = results.violations[0]
            return CostRun({}, first.sentence, first.rule, keep_run(plan, done.directory, store) if store else "")
        usage = results.environment.get("usage", ())
        sample = costs_of(done.directory, *usage) if len(usage) == 2 else {}
        if len(usage) == 2 and not results.counts["operations"]:
            instances = sum(check.stats.get("compared", 0) for check in results.checks)
            sample = _resources(done.directory, usage[0], usage[1], instances) if instances else {}
        sentence = "" if sample else f"virtual time observed no successful operation: {results.sentence}"
        opened = opened_in(results.environment)
        return CostRun(sample, sentence, coverage=read_coverage(done.directory), opened=opened)


def costs_of(run: Path, before: Mapping[str, Any], after: Mapping[str, Any]) -> Amounts:
    """The costs between two results of ``Simulation.usage``. Empty if no operation succeeded."""
    from_ns = before["time_ns"]
    until_ns = after["time_ns"]
    due, completed, latencies_ns = _latencies(run, from_ns, until_ns)
    if not latencies_ns:
        return {}
    # An operation that is in flight at the end has caused only a part of its costs, so it counts half.
    commands = (len(latencies_ns) + completed) / 2
    service = {MEDIAN: {"": median(latencies_ns)}, LOST: {"": 1 - len(latencies_ns) / due}}
    return _resources(run, before, after, commands) | service


def _resources(run: Path, before: Mapping[str, Any], after: Mapping[str, Any], commands: float) -> Amounts:
    """The costs that need no history. Without one, each agreed instance counts as a command."""
    from_ns = before["time_ns"]
    until_ns = after["time_ns"]
    totals: dict[str, Mapping[str, int]] = {
        **_traffic(run, from_ns, until_ns),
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
