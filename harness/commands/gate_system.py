"""The part of `torture gate` that measures costs and searches in a user's system."""

from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.commands.gate_output import claim_gate_folder, finish_gate
from harness.commands.progress import Terminal
from harness.failures.findings.known import read_known
from harness.regression.gate import allowing_for_other_load, read_baseline
from harness.regression.result import GateResult
from harness.regression.system import judge
from harness.regression.system.reproducing import with_commands
from harness.regression.system.stages import Settings
from harness.runs.system_plan import PlanOptions, run_name, system_used


def judge_change(asked: PlanOptions, options: dict[str, Any], jobs: int, store: Path, as_json: bool) -> int:
    claim_gate_folder(store)
    with Terminal(quiet=as_json) as terminal:
        request = _request(asked, options, jobs, store, terminal)
        result = judge.judge_change(request, options["build"], options["base"], options["head"])
    result = with_commands(result, asked, store.absolute())
    return finish_gate(result, store, run_name(system_used(asked).name), as_json)


def with_costs_and_search(
    result: GateResult,
    baseline_path: Path,
    asked: PlanOptions,
    options: dict[str, Any],
    jobs: int,
    store: Path,
    as_json: bool,
) -> GateResult:
    """Complete a comparison of stored plans."""
    result = replace(result, accepted=options["accept"])
    if result.broken or result.interrupted:
        return with_commands(result, asked, store.absolute())
    baseline = read_baseline(baseline_path)
    if not baseline.costs:
        result = replace(result, notes=(*result.notes, "the baseline has no costs; write it again to compare them"))
    if baseline.options is None:
        note = "the baseline does not say with which --set, --workload and --nodes it was measured; write it again"
        result = replace(result, notes=(*result.notes, note))
    with Terminal(quiet=as_json) as terminal:
        result = judge.judge_with_baseline(_request(asked, options, jobs, store, terminal), baseline, result)
    return with_commands(allowing_for_other_load(result, baseline), asked, store.absolute())


def known_file(options: dict[str, Any]) -> Path | None:
    """None unless it lists a finding. Raises UserError if it is invalid."""
    file: Path | None = options["known"]
    return file.absolute() if file is not None and read_known(file) else None


def _request(asked: PlanOptions, options: dict[str, Any], jobs: int, store: Path, terminal: Terminal) -> judge.Request:
    budget_s = options["budget"] / 1e9 if options["budget"] else None
    settings = Settings(store.absolute(), budget_s, known_file(options), options["duration"], terminal.busy)
    return judge.Request(asked, settings, jobs, options["accept"], options["seed"])
