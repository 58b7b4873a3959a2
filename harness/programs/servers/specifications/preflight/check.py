"""Checks a specification alone, and then against the service with one client and no faults."""

import shlex
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.errors import UserError
from harness.programs.checks.consistency import final_reads_ns
from harness.programs.checks.facts import note, notes
from harness.programs.servers.specifications.checking.invariants import KeyHistory, first_broken
from harness.programs.servers.specifications.description import Description, Operation
from harness.programs.servers.specifications.dry_run import find_queries
from harness.programs.servers.specifications.examples import examples_for
from harness.programs.servers.specifications.execution import REFUSED, plain_result
from harness.programs.servers.specifications.mistakes import check_alone, idle_operations
from harness.programs.servers.specifications.preflight import comparison, failed_calls
from harness.programs.servers.specifications.preflight.causes import likely_cause
from harness.programs.servers.specifications.preflight.client import client_places, unmarked_methods
from harness.programs.servers.specifications.preflight.comparison import Step
from harness.programs.servers.specifications.preflight.other_process import check_in_other_process
from harness.record.results import Verdict
from harness.record.rows import RecordedRun
from harness.record.store import link_latest, new_run_directory
from harness.runs.execute import execute
from harness.runs.failure_inbox import deliver_even_if_withheld, reported_by_caller
from harness.system_kind import prints_log
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import trusted_names
from harness.workloads.catalogue import find_workload, with_options
from harness.workloads.specified.calls import operation_name, show_call, show_result
from harness.workloads.specified.values import error_of
from nemesis.plan import MILLISECOND, Plan

DURATION_NS = 1500 * MILLISECOND
RATE = 300.0
APPLICATION_RATE = 25.0
"""For each operation. A call of an application, or through a replicated log, passes several programs and costs far more."""
Note = Callable[[str], None]


def check_specification(description: Description, plan: Plan, backend: str, store: Path, tell: Note) -> None:
    """Raises UserError if the run shows a mistake, and leaves it in the store. Any other failure is a finding."""
    examples = examples_for(description, plan.seed, plan.workload.examples)
    dry_calls = check_alone(description, examples)
    if remark := check_in_other_process(system_used(plan).workload, description, examples, dry_calls):
        tell(remark)
    for remark in idle_operations(description, dry_calls):
        tell(remark)
    if description.is_service:
        return  # the same code is on both sides, so any disagreement is a finding

    plan = _with_one_client(description, plan)
    directory = new_run_directory(store, plan.name, plan.seed)
    try:
        with reported_by_caller():
            done = execute(plan, store, backend=backend, directory=directory, report=False)
        if done.results.interrupted:
            raise KeyboardInterrupt
        if done.results.verdict is not Verdict.ERROR and not done.disturbance:  # the real runs will report those
            _check_record(description, Case(RecordedRun(directory), plan), find_queries(description, examples), tell)
        deliver_even_if_withheld(directory, done.results)
    except UserError:
        link_latest(store, directory)
        raise
    except KeyboardInterrupt:
        shutil.rmtree(directory, ignore_errors=True)
        raise
    shutil.rmtree(directory, ignore_errors=True)


def _with_one_client(description: Description, plan: Plan) -> Plan:
    system = system_of(plan)
    rate = min(RATE, system.max_rate)
    if trusted_names(system) or prints_log(system):
        rate = min(rate, APPLICATION_RATE * len(description.operations))
    uses_final_reads = bool(description.history_invariants)
    load = replace(
        plan.workload, clients=1, rate=rate, pinned=False, surveys_nodes=False, quick_ending=not uses_final_reads
    )
    used = system_used(plan)
    if not find_workload(used.workload).mix:  # otherwise the seed would make some operations rare
        mix = ",".join(f"{name}={operation.weight}" for name, operation in description.operations.items())
        used = replace(used, workload=with_options(used.workload, None, mix))
    return replace(
        plan,
        system=used,
        faults=(),
        calls=(),
        storm=None,
        final_power_cut=False,
        duration_ns=DURATION_NS,
        workload=load,
    )


def _check_record(description: Description, case: Case, queries: frozenset[str], tell: Note) -> None:
    offered = note(case, "workload").get("offered", ())
    for remark in unmarked_methods(description, offered):
        tell(remark)
    # A crash is a finding, and so is what it causes.
    exits_ns = (row.time_ns for row in notes(case, "exit") if row.time_ns >= case.started_ns)
    first_exit_ns = min(exits_ns, default=case.ended_ns)
    calls = [call for call in case.calls if call.call_ns <= first_exit_ns]
    places = client_places(system_of(case.plan), offered)
    try:
        check_calls(description, calls, queries, places, final_reads_ns(case), tell)
    except UserError as error:
        plan_file = shlex.quote(str(case.run.directory / "plan.json"))
        raise UserError(f"{error}\n  To get a report of that run: torture run --plan {plan_file}") from error


def check_calls(
    description: Description,
    all_calls: Sequence[Call],
    queries: frozenset[str],
    places: dict[str, str],
    final_from_ns: int,
    tell: Note,
) -> None:
    """Check the calls of a run with one client. ``places``: those of the client's methods. Raises UserError."""
    calls = comparison.sequential_calls(all_calls, queries)
    steps = comparison.compare(description, calls) if description.linearizable else []
    disagreements = [step for step in steps if step.call.type == "ok" and not step.applied.is_legal]
    if disagreements:
        # Later disagreements may follow from the first, but the same operation often disagrees after fewer calls.
        first = min(disagreements, key=lambda step: step.call.index)
        alike = (step for step in disagreements if step.call.f == first.call.f)
        shortest = min(alike, key=lambda step: (len(step.changes_before), step.call.index))
        raise _disagreement(shortest, steps, places)
    for failed in failed_calls.repeated_failures(calls):
        operation = description.operations[operation_name(failed[0].f)]
        indexes = {call.index for call in failed}
        failed_steps = [step for step in steps if step.call.index in indexes]
        is_intended = any(error_of(step.applied.expected) == REFUSED for step in failed_steps)
        if failed[0].type == "info" or (not is_intended and failed_calls.are_answers(failed_steps, steps)):
            step = min(failed_steps, key=lambda step: len(step.changes_before), default=None)
            raise _failure(operation, failed, step, calls, places)
        tell(
            f"{operation.place}: the client raised Refused {len(failed)} times without any fault. Refusals are never "
            "checked; if this is an answer of the service, return a value, or use raises="
        )
    _check_histories(description, all_calls, calls, final_from_ns)
    if not any(call.type == "ok" for call in calls):
        tell(f"the service answered no call of a single client, so it was not compared with {description.name}")


def _check_histories(
    description: Description, all_calls: Sequence[Call], sequential: Sequence[Call], final_from_ns: int
) -> None:
    """An invariant needs the final reads, but only one that is broken without any concurrency shows a mistake."""
    if not description.history_invariants or not sequential:
        return
    sent = [call for call in all_calls if call.type != "fail"]
    for invocations in comparison.invocations_by_key(description, sent).values():
        history = KeyHistory(description, invocations, final_from_ns)
        broken = first_broken(description, description.history_invariants, description.new_instance(), history)
        if broken is None:
            continue
        shown = sorted(broken.invocations, key=lambda one: one.call) or invocations
        involved = [sent[one.op.index] for one in shown]
        is_alone = all(call.index <= sequential[-1].index or call.call_ns >= final_from_ns for call in involved)
        if is_alone and len({call.node for call in involved}) == 1:
            raise comparison.broken_invariant(description, broken.name, broken.reason, shown)


def _disagreement(step: Step, steps: Sequence[Step], places: dict[str, str]) -> UserError:
    operation = step.invocation.operation
    lines = [f"{operation.place} disagrees with the service, with one client and no faults:"]
    lines += [f"    {line}" for line in (*step.story(), step.invocation)]
    lines += _both_sides(step, step.invocation.outcome)
    cause = "" if step.applied.crash else likely_cause(step, steps)
    return _with_advice(lines, cause, places.get(operation.name))


def _failure(
    operation: Operation, failed: Sequence[Call], step: Step | None, calls: Sequence[Call], places: dict[str, str]
) -> UserError:
    call = step.call if step else failed[0]
    lines = [f"{operation.place} failed {len(failed)} times, with one client and no faults:"]
    if step is None:
        lines += [f"    {show_call(call.f, call.value)}", f"      the client raised {call.error}"]
    else:
        lines += [f"    {line}" for line in (*step.story(), step.invocation)]
        lines += _both_sides(step, f"raised {call.error}")
    return _with_advice(lines, failed_calls.advice_on(operation, failed, step, calls), places.get(operation.name))


def _both_sides(step: Step, client_outcome: str) -> list[str]:
    if step.applied.crash:
        expected = f"failed: {step.applied.crash}"
    else:
        expected = show_result(plain_result(step.invocation.operation, step.applied.expected))
    return [f"      the client         {client_outcome}", f"      the specification  {expected}"]


def _with_advice(lines: list[str], cause: str, client_place: str | None) -> UserError:
    if cause:
        lines.append(f"  Likely cause: {cause}")
    client = f"the client ({client_place})" if client_place else "the client"
    lines.append(f"  Either side may be wrong: the specification, or the service and {client}.")
    return UserError("\n".join(lines))
