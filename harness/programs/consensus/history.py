"""Writes the history of a ``Consensus`` run. A request ends when the first learner prints its value."""

import heapq
from collections.abc import Iterable
from itertools import count

from msgspec.structs import replace

from harness.programs.consensus.checkers.printed_record import Request
from harness.record.rows import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, TIMED_OUT, Operation


def history_of(requests: Iterable[Request], timeout_ns: int, started_ns: int, ended_ns: int) -> list[Operation]:
    """Times are on the record's clock, except those of the requests.

    A request that was still waiting at ``ended_ns`` is left out, because its outcome was not observed.
    """
    rows: list[Operation] = []
    new_processes = count(FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS | 1)
    free_from: list[tuple[int, int]] = []  # (time, process), since a process has one request in flight
    for seq, request in enumerate(requests, 1):
        if request.time_ns < 0:
            continue
        sent_ns = started_ns + request.time_ns
        is_free = free_from and free_from[0][0] < sent_ns
        process = heapq.heappop(free_from)[1] if is_free else next(new_processes)
        due_ns = max(started_ns, sent_ns - request.redirected_ns)
        invocation = Operation("invoke", sent_ns, process, seq, "submit", "", request.value, due_ns, request.node)
        completion = _completion(replace(invocation, intended_ns=0), request, timeout_ns)
        if completion.type != "info":
            heapq.heappush(free_from, (completion.time_ns, process))
        if completion.time_ns <= ended_ns:
            rows += [invocation, completion]
    return sorted(rows, key=lambda row: row.time_ns)


def _completion(row: Operation, request: Request, timeout_ns: int) -> Operation:
    if request.is_refused:
        return replace(row, type="fail", time_ns=row.time_ns + 1, error=request.error)
    if request.learned_ns is not None and request.learned_ns - request.time_ns <= timeout_ns:
        return replace(row, type="ok", time_ns=row.time_ns + max(1, request.learned_ns - request.time_ns))
    return replace(row, type="info", time_ns=row.time_ns + timeout_ns, error=request.error or TIMED_OUT)
