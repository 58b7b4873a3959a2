"""Recognize an outage that the load has caused: requests came faster than they were served, and timed out in a queue.

Clients see a swamped server and a hung one alike, as timeouts. They differ in what came before, so one of two signs is
needed. A system that was quick and then stopped shows neither.
"""

from collections import Counter
from itertools import pairwise

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.record.rows import NO_CONNECTION, TIMED_OUT
from harness.text.times import instant

ADVICE = "lower --rate or --clients, or raise operation_timeout_s in the system file"
LAST_SUCCESSES = 3
TOLERANCE = 0.9


def overload(case: Case, outage_ns: int) -> str:
    """Describe the overload that explains an outage at that time (on the record's clock), or return ""."""
    calls = [call for call in case.calls if call.call_ns <= outage_ns]
    served = sorted((call for call in calls if call.type == "ok"), key=lambda call: call.ret_ns or 0)
    if not served or not _mostly_time_out([call for call in calls if call.call_ns > served[-1].call_ns]):
        return ""
    sign = _queue_grew_without_faults(case, calls, served) or _too_slow_for_its_clients(case, served)
    if not sign:
        return ""
    timeout_s = case.plan.timing.operation_timeout_ns / 1e9
    evidence = f"{sign}, and the others timed out after {timeout_s:g} s"
    return f"overload: requests came faster than they were served ({evidence}); {ADVICE}"


def _is_timeout(call: Call) -> bool:
    """A client may have a shorter timeout of its own, and any words for it. So every unknown outcome counts."""
    error = call.error or TIMED_OUT
    is_unanswered = error == TIMED_OUT or error.startswith(f"{NO_CONNECTION}: {TimeoutError.__name__}")
    return call.type == "info" or (call.type == "fail" and is_unanswered)


def _mostly_time_out(calls: list[Call]) -> bool:
    return 2 * sum(map(_is_timeout, calls)) > len(calls)


def _latency_ns(call: Call) -> int:
    return (call.ret_ns or call.call_ns) - call.call_ns


def _queue_grew_without_faults(case: Case, calls: list[Call], served: list[Call]) -> str:
    """In a growing queue, the last request that is served in time has waited for at least half the timeout."""
    timeout_ns = case.plan.timing.operation_timeout_ns
    first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=case.ended_ns)
    first_timeouts = (call for call in calls if _is_timeout(call) and call.call_ns > served[-1].call_ns)
    if next(first_timeouts).call_ns + timeout_ns > first_fault_ns:
        return ""
    slowest_ns = max(map(_latency_ns, served[-LAST_SUCCESSES:]))
    if slowest_ns < TOLERANCE * timeout_ns / 2:
        return ""
    return f"without any fault, the last successful ones took up to {instant(slowest_ns)}"


def _too_slow_for_its_clients(case: Case, served: list[Call]) -> str:
    """If each node serves one request at a time, its fastest answer shows how many clients it can serve in time."""
    fastest_ns = min(map(_latency_ns, served))
    ends_ns: dict[int, list[int]] = {}
    for call in served:
        ends_ns.setdefault(call.node, []).append(call.ret_ns or 0)
    gaps_ns = [later - earlier for ends in ends_ns.values() for earlier, later in pairwise(ends)]
    is_serial = bool(gaps_ns) and min(gaps_ns) >= TOLERANCE * fastest_ns
    busiest = max(Counter(call.node for call in case.calls[: case.plan.workload.clients]).values())
    if not is_serial or fastest_ns * busiest <= case.plan.timing.operation_timeout_ns:
        return ""
    return f"a node served one at a time, each in {instant(fastest_ns)} or more"
