"""The latencies of a run that its percentiles cover (``harness/record/latency.py``)."""

from harness.checkers.case import Case
from harness.record.latency import is_in_percentiles, unstarted_due_ns


def call_latencies_ns(case: Case) -> list[int | None]:
    """The latency of each of ``case.calls``; None if the percentiles leave it out."""
    timeout_ns = case.plan.timing.operation_timeout_ns
    # A call with an unknown outcome has no return time, but its client stopped waiting.
    ends_ns = {(row.process, row.seq): row.time_ns for row in case.operations if row.type == "info"}
    latencies_ns = []
    for call in case.calls:
        ended_ns = call.ret_ns or ends_ns.get((call.process, call.seq), case.ended_ns)
        latency_ns = max(0, ended_ns - call.intended_ns)
        latencies_ns.append(latency_ns if is_in_percentiles(call.type, latency_ns, timeout_ns) else None)
    return latencies_ns


def due_latencies_ns(case: Case) -> list[tuple[int, int]]:
    """(when it was due on the record's clock, its latency) of each operation that counts, started or not."""
    timeout_ns = case.plan.timing.operation_timeout_ns
    started = zip(case.calls, call_latencies_ns(case), strict=True)
    counted = [(call.intended_ns, latency_ns) for call, latency_ns in started if latency_ns is not None]
    return counted + [(due_ns, timeout_ns) for due_ns in unstarted_due_ns(case.faults, case.healed_ns)]
