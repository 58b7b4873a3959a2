"""Convert the recorded rows of a workload's run to the operations that its model checks."""

from collections.abc import Iterable
from typing import Any

from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, freeze
from harness.record.rows import Operation

WITHOUT_RESULT = frozenset({"write", "append", "add", "enqueue", "delete"})
"""Functions whose result is not checked."""


def history_of(rows: Iterable[Operation], *, literal: bool = False) -> History:
    """Pair the rows by (process, seq). ``value`` is the argument in an invocation, and the result in an ``ok``.

    ``literal``: keep each result as the client returned it.
    """
    in_flight: dict[tuple[int, int], Op] = {}
    history = History([], [], times_are_ns=True, reconnects=True)
    for index, row in enumerate(rows):
        if row.type == "invoke":
            op = Op(index, row.process, row.f, row.key or None, freeze(row.value), UNKNOWN, row.time_ns, NEVER)
            in_flight[row.process, row.seq] = op
            history.ops.append(op)
            continue
        completed = in_flight.pop((row.process, row.seq), None)
        if completed is None or row.type == "info":
            continue
        completed.ret = row.time_ns
        if row.type == "fail":
            history.failed.append(completed)
        else:
            completed.result = freeze(row.value) if literal else _answer(row)
    failed = {id(op) for op in history.failed}
    history.ops = [op for op in history.ops if id(op) not in failed]
    return history


def _answer(row: Operation) -> Any:
    if row.f != "cas":
        return None if row.f in WITHOUT_RESULT else freeze(row.value)
    # A compare-and-set returns whether it was applied, or a pair of that and the value that it found.
    is_pair = isinstance(row.value, list | tuple)
    if is_pair and len(row.value) < 2:
        return (True, None) if any(row.value) else (False, UNKNOWN)
    applied = row.value[0] if is_pair else row.value
    if applied:
        return True, None
    found = freeze(row.value[1]) if is_pair else UNKNOWN
    return False, found
