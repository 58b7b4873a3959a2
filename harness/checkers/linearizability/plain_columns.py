"""Encode read/write registers as columns, all keys at once. This is the common case for long histories.

``zones.Columns`` defines the columns. A *cluster* is the number of a (key, value) pair; the initial values come first.
The result equals that of ``encode``, except for the numbering of operations and values.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np

from harness.checkers.linearizability.history import UNKNOWN, Op
from harness.checkers.linearizability.zones import NEVER, READ, WRITE, Columns

PLAIN = frozenset({"read", "write"})


class PlainColumns(NamedTuple):
    columns: Columns
    ops: list[Op]
    """Position in the columns -> operation."""
    keys: list[Any]
    values: list[Any]
    """Cluster -> its value."""


def plain_columns(ops: Sequence[Op], init: Any) -> PlainColumns | None:
    """None unless all are reads and writes, and no empty list is stored. ``init``: every key's initial value."""
    if not ops or not {op.f for op in ops} <= PLAIN:
        return None
    if init == () or any(op.value == () for op in ops):  # then a read of an empty list is ambiguous
        return None
    checked = [op for op in ops if op.result is not UNKNOWN or op.f == "write"]  # a pending read proves nothing
    keys = list(dict.fromkeys([op.key for op in ops]))
    clusters: dict[tuple[Any, Any], int] = {(key, init): number for number, key in enumerate(keys)}
    cluster = []
    for op in checked:
        if op.f == "write":
            value = op.value
        elif op.result == ():  # an empty list was read where nothing was appended
            value = None
        else:
            value = op.result
        cluster.append(clusters.setdefault((op.key, value), len(clusters)))
    count = len(checked)
    key_number = {key: at for at, key in enumerate(keys)}
    initial = np.zeros(len(clusters), np.bool_)
    initial[: len(keys)] = True
    call = np.fromiter([op.call for op in checked], np.int64, count)
    ret = np.fromiter([op.ret for op in checked], np.int64, count)
    base = int(call.min()) if count else 0
    ret[ret < NEVER] -= base
    is_read = np.fromiter([op.f == "read" for op in checked], np.bool_, count)
    columns = Columns(
        kind=np.where(is_read, READ, WRITE).astype(np.int8),
        cluster=np.array(cluster, dtype=np.int64),
        source=np.full(count, -1, np.int64),
        call=call - base,
        ret=ret,
        key_of=np.fromiter([key_number[key] for key, _ in clusters], np.int64, len(clusters)),
        initial=initial,
    )
    return PlainColumns(columns, checked, keys, [value for _, value in clusters])
