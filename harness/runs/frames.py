"""A stored run as pandas frames. ``RunResult`` documents their columns. Times are in seconds since the load began."""

import math
from collections.abc import Mapping, Sequence
from typing import Any

import pandas as pd

from harness.checkers.case import Case
from harness.checkers.latencies import call_latencies_ns
from harness.record.latency import unstarted_due_ns
from harness.record.results import FaultResult
from harness.record.rows import client_name

UNSTARTED = "unstarted"
OPERATION_COLUMNS = {
    **dict.fromkeys(("client", "node", "f", "key", "value", "type", "result", "error"), object),
    **dict.fromkeys(("start_s", "end_s", "due_s", "latency_s"), float),
}
FAULT_COLUMNS = {
    **dict.fromkeys(("kind", "nodes", "description"), object),
    "took_effect": bool,
    **dict.fromkeys(("start_s", "end_s", "recovery_after_start_s", "recovery_after_end_s"), float),
}
OUTAGE_COLUMNS = dict.fromkeys(("start_s", "end_s", "length_s", "no_majority_s", "host_s"), float)


def operations_frame(case: Case) -> pd.DataFrame:
    names = dict(enumerate(case.roster.names))
    zero_ns = case.started_ns
    rows: list[dict[str, Any]] = [
        {
            "client": client_name(call.process),
            "node": names.get(call.node),
            "f": call.f,
            "key": call.key,
            "value": call.value,
            "type": call.type,
            "result": call.result,
            "error": call.error,
            "start_s": _seconds(call.call_ns, zero_ns),
            "end_s": _seconds(call.ret_ns, zero_ns),
            "due_s": _seconds(call.intended_ns, zero_ns),
            "latency_s": _seconds(latency_ns),
        }
        for call, latency_ns in zip(case.calls, call_latencies_ns(case), strict=True)
    ]
    timeout_s = _seconds(case.plan.timing.operation_timeout_ns)
    for due_ns in unstarted_due_ns(case.faults, case.healed_ns):
        rows.append({"type": UNSTARTED, "due_s": _seconds(due_ns, zero_ns), "latency_s": timeout_s})  # noqa: PERF401
    return _frame(rows, OPERATION_COLUMNS)


def faults_frame(faults: Sequence[FaultResult]) -> pd.DataFrame:
    rows = [
        {
            "kind": fault.kind,
            "nodes": fault.targets,
            "description": fault.describe,
            "took_effect": fault.landed,
            "start_s": _seconds(fault.begin_ns),
            "end_s": _seconds(fault.end_ns),
            "recovery_after_start_s": _seconds(fault.first_ok_after_begin_ns),
            "recovery_after_end_s": _seconds(fault.first_ok_after_heal_ns),
        }
        for fault in faults
    ]
    return _frame(rows, FAULT_COLUMNS)


def outages_frame(outages: Sequence[Mapping[str, Any]]) -> pd.DataFrame:
    """``outages`` are those of results.json."""
    rows = [
        {
            "start_s": _seconds(outage["begin_ns"]),
            "end_s": _seconds(outage["begin_ns"] + outage["length_ns"]),
            "length_s": _seconds(outage["length_ns"]),
            "no_majority_s": _seconds(outage.get("no_majority_ns")),
            "host_s": _seconds(outage.get("host_ns")),
        }
        for outage in outages
    ]
    return _frame(rows, OUTAGE_COLUMNS)


def _seconds(time_ns: int | None, zero_ns: int = 0) -> float:
    return math.nan if time_ns is None else (time_ns - zero_ns) / 1e9


def _frame(rows: Sequence[Mapping[str, Any]], columns: Mapping[str, type]) -> pd.DataFrame:
    frame = pd.DataFrame(rows, columns=list(columns), dtype=object)  # or integer values would become floats
    return frame.astype(dict(columns))
