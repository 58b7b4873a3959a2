"""Linearizability of the client history alone, without the nodes' logs.

A violation here is one that a user could have noticed. Registers with unique values are checked quickly however long
the history is. Operations that clients reported as failed count as not done; if the verdict depends on that, the
explanation says so.

Rules
-----
* linearizability/no-state-left and those below: one order of the operations, consistent with real time, explains all
  results. If there is none, the explanation lists the operations that prove it and why each precedes the next
  (docs/reference/histories.md). In the list of rules (docs/reference/rules.md), the first one that applies is reported.
"""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.consistency.check import weaker_levels
from harness.checkers.linearizability.check import adapted, find_mistake
from harness.checkers.linearizability.check import check as check_linearizable
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, freeze
from harness.checkers.linearizability.models import Counter, KeyValue, Model, MultiRegister
from harness.checkers.linearizability.models.bank import Bank
from harness.checkers.linearizability.models.unique_ids import UniqueIds
from harness.checkers.linearizability.outcome import ABOUT, NAME, to_check_result
from harness.checkers.linearizability.own.adapter import is_bundled, is_own
from harness.checkers.linearizability.own.values import with_recorded_results
from harness.checkers.linearizability.queue_models import FifoQueue, UnorderedQueue
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.linearizability.sequential import is_specified_model
from harness.checkers.linearizability.shrink import shrink_result
from harness.checkers.model import KNOWN
from harness.checkers.recorded.guarded import Guarded
from harness.checkers.recording import Recording
from harness.checkers.withholding import withheld
from harness.errors import UserError
from harness.programs.checks.facts import note
from harness.record.excuses import Excuse, in_one_run
from harness.record.results import RANK, CheckResult, Coverage
from harness.systems.own_code.own_files import is_own_file
from harness.workloads.guarded import GUARDED, group_of
from harness.workloads.multi_op import ModelOperation, as_operation

__all__ = ["ABOUT", "NAME", "check", "check_history", "histories_of"]
STEPS = 2_000_000
MAX_LEADERS_SHOWN = 10
NOT_SIMULATED = "``witness`` compares the same results with the agreed log, in a fraction of the time"
"""Why the simulator skips this check at the end of its runs."""


def check(case: Case) -> CheckResult:
    results = [check_history(case, history, model) for history, model in histories_of(_excusing_corruption(case))]
    worst = max(results, key=lambda result: RANK[result.verdict])
    wrong = (call for call in case.calls if call.index in case.excused)
    worst = replace(worst, excused=in_one_run(Excuse("paxos/corrupted-memory", call.name) for call in wrong))
    if len(results) == 1:
        return worst
    parts = [result.coverage for result in results if result.coverage]
    coverage = Coverage(sum(part.checked for part in parts), sum(part.total for part in parts), "operations")
    return replace(worst, summary="; ".join(result.summary for result in results), coverage=coverage)


def _excusing_corruption(case: Case) -> list[Call]:
    """The calls, with results that came from a corrupted log entry treated as unknown."""
    return [replace(call, type="info", ret_ns=None) if call.index in case.excused else call for call in case.calls]


def histories_of(calls: Iterable[Call]) -> list[tuple[History, Model]]:
    """The history split by model: operations on single keys, and each kind of multi-key operation."""
    calls = list(calls)
    single = to_history(call for call in calls if call.f != "multi")
    parts: list[tuple[History, Model]] = [(single, KeyValue())]
    models: list[Model] = [MultiRegister(), Bank(0), Counter(0), UniqueIds(), UnorderedQueue(), FifoQueue(), Guarded()]
    multi_key = _multi_key_histories(call for call in calls if call.f == "multi")
    parts += [(multi_key[model.name], model) for model in models if model.name in multi_key]
    non_empty = [(history, model) for history, model in parts if history.ops]
    return non_empty or parts[:1]


def _multi_key_histories(calls: Iterable[Call]) -> dict[str, History]:
    """The commands on several keys, by the name of their model."""
    histories: dict[str, History] = {}
    for call in calls:
        group = group_of(call.value)
        result = call.result if call.type == "ok" else None
        operation = ModelOperation(GUARDED, call.f, call.value, result) if group else as_operation(call.value, result)
        history = histories.setdefault(operation.model, History([], [], times_are_ns=True))
        _add(history, replace(call, f=operation.f, value=operation.argument), group, freeze(operation.result))
    return histories


def _add(history: History, call: Call, key: Any, result: Any) -> None:
    op = Op(call.index, call.process, call.f, key, freeze(call.value), UNKNOWN, call.call_ns, NEVER)
    if call.type == "ok" and call.ret_ns is not None:
        op.ret = call.ret_ns
        op.result = result
    if call.type == "fail":
        history.failed.append(op)
    else:
        history.ops.append(op)


def check_history(case: Case, history: History, model: Model) -> CheckResult:
    """Whether the model explains the history. A violation also describes the cluster's events at that time.

    Explanations count time from the start of the run. A history can be huge, so its times are changed in place.
    """
    if is_own(model):
        history = with_recorded_results(model, history, history_of(case.operations, literal=True))
        model = adapted(model, history)
    elif is_bundled(model):
        _expect_fitting_model(case, history, model)
    began_ns = case.started_ns
    _subtract_from_times(history, began_ns)
    if is_specified_model(model):  # its diagnosis weighs the faults between the calls
        history.faults = [(fault.start_ns, fault.end_ns, fault.kind) for fault in Recording(case).faults]
    result = check_linearizable(history, model, steps=STEPS)
    if result.legal is not False:
        return to_check_result(result, history, model)
    _expect_fitting_model(case, history, model)
    result = shrink_result(history, model, result)
    result.mistake = find_mistake(history, model, result)
    calls_ns = [op.call + began_ns for op in result.ops]
    returns_ns = [op.ret + began_ns for op in result.ops if not op.pending]
    details = context_of(case, min(calls_ns), max(returns_ns or calls_ns)) if calls_ns else {}
    details |= weaker_levels(history, model)
    checked = to_check_result(result, history, model, details)
    if case.problems["history"]:
        why = f"the record is incomplete ({case.problems['history'][0]})"
        return withheld(checked, f"{why}; in the recorded part: {result.sentence}", why)
    (violation,) = checked.violations
    operations = tuple(op | {"seq": case.operations[op["index"]].seq} for op in violation.operations)
    violation = replace(violation, time_ns=violation.time_ns + began_ns, operations=operations)
    return replace(checked, violations=(violation,))


def _expect_fitting_model(case: Case, history: History, model: Model) -> None:
    """There can be no verdict if a user's workload has operations that its model does not know."""
    workload = note(case, "workload").get("name", "").partition("@")[0]
    unsupported = {op.f for op in history.ops if not op.pending}.difference(model.functions)
    if is_own_file(workload) and model.functions and unsupported:
        raise UserError(
            f"{workload}: the model {model.name} does not support {', '.join(sorted(unsupported))}; set the "
            "workload's model, or give each Request the model's name for it with recorded="
        )


def _subtract_from_times(history: History, offset_ns: int) -> None:
    for op in (*history.ops, *history.failed):
        op.call -= offset_ns
        if not op.pending:
            op.ret -= offset_ns
    if history.final_from is not None:
        history.final_from -= offset_ns


def to_history(calls: Iterable[Call]) -> History:
    """Convert the built-in Paxos's calls to the histories that the linearizability search takes."""
    history = History([], [], times_are_ns=True)
    for call in calls:
        if call.f in KNOWN:
            _add(history, call, call.key, _answer(call))
    return history


def _answer(call: Call) -> Any:
    if call.f == "read":
        return freeze(call.result)
    if call.f == "cas":
        return (True, None) if call.applied is not False else (False, freeze(call.seen))
    return call.seen if call.f == "append" and isinstance(call.seen, int) else None


def context_of(case: Case, begin_ns: int, end_ns: int) -> dict[str, Any]:
    """The active faults, elected leaders and chosen slots between ``begin_ns`` and ``end_ns``."""
    active: dict[int, dict[str, Any]] = {}
    for event in case.faults:
        if event.time_ns > end_ns:
            break
        if event.edge == "begin":
            active[event.fault] = {"fault": event.fault, "kind": event.kind, "targets": list(event.targets)}
        elif event.edge == "end" and event.time_ns < begin_ns:
            active.pop(event.fault, None)
    leaders: list[dict[str, Any]] = [
        {"time_ns": row.time_ns, "agent": name, "ballot": row.ballot}
        for (name, _), rows in case.trace.items()
        for row in rows.of_kinds("leader")
        if row.time_ns <= end_ns
    ]
    leaders.sort(key=lambda leader: leader["time_ns"])
    before = [leader for leader in leaders if leader["time_ns"] < begin_ns]
    during = [leader for leader in leaders if leader["time_ns"] >= begin_ns]
    slots = [slot for slot, chosen in case.log.items() if begin_ns <= chosen.time_ns <= end_ns]
    return {
        "window_ns": [begin_ns, end_ns],
        "faults": list(active.values()),
        "leaders": (before[-1:] + during)[:MAX_LEADERS_SHOWN],
        "slots": [min(slots), max(slots)] if slots else [],
    }
