"""The array functions with which earlier releases compared the learners of the built-in Paxos."""

import msgspec
import numpy as np
from numpy.typing import NDArray

from harness.checkers.agreed_log import Learner
from harness.checkers.case import Case
from harness.record.rows import AgentEvent

Ints = NDArray[np.int64]


def disagreements(slot: Ints, value: Ints) -> Ints:
    """The indexes of the rows whose value id differs from the one learned first in that slot.

    ``slot`` and ``value`` are parallel columns, in the order of learning.
    The time is linear unless slots are very sparse.
    """
    if not len(slot):
        return np.zeros(0, np.int64)
    dense = slot
    too_sparse_to_index = slot.min() < 0 or slot.max() > 4 * len(slot) + 1024
    if too_sparse_to_index:
        _, dense = np.unique(slot, return_inverse=True)
    first = np.full(int(dense.max()) + 1, -1, np.int64)
    first[dense[::-1]] = value[::-1]  # reversed, because the last assignment to an index wins
    return np.flatnonzero(first[dense] != value)


def columns(case: Case) -> tuple[Ints, Ints, list[tuple[Learner, AgentEvent]]]:
    """The slot, value id and source of every ``chosen`` and ``applied`` row, in order of time.

    Equal values get equal ids.
    """
    rows = [
        (learner, row)
        for learner, events in case.decided.items()
        for row in events
        if row.value is not None and (row.kind == "chosen" or row.kind == "applied")
    ]
    rows.sort(key=lambda pair: pair[1].time_ns)
    encode = msgspec.msgpack.Encoder().encode
    ids: dict[bytes, int] = {}
    value = np.fromiter((ids.setdefault(encode(row.value), len(ids)) for _, row in rows), np.int64, len(rows))
    slot = np.fromiter((row.slot for _, row in rows), np.int64, len(rows))
    return slot, value, rows
