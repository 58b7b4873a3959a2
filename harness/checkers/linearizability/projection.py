"""Project transactions onto single registers, which gives a fast necessary condition for strict serializability.

Each step becomes an operation with the interval of its transaction. A legal order of the transactions implies a legal
order for each register, so if one register has none, the transactions have none.
"""

from collections.abc import Iterable

from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.registers import READS, WRITES, MultiRegister, steps_of


def projections(history: History, model: MultiRegister) -> tuple[History, History]:
    """The histories of the append-only and of the write-only registers. Those with an initial value are omitted."""
    ops = list(_steps(history.ops))
    failed = list(_steps(history.failed))
    written = {op.key for op in ops if op.f == "write"}
    appended = {op.key for op in ops if op.f == "append"}
    initialized = {key for key, _ in model.init}
    not_lists = {op.key for op in ops if op.f == "read" and not isinstance(op.result, tuple | None)}
    lists = appended - written - initialized - not_lists
    registers = written - appended - initialized

    def only(keys: set[object]) -> History:
        kept = [op for op in ops if op.key in keys]
        aborted = [op for op in failed if op.key in keys]
        return History(kept, aborted, history.times_are_ns)

    return only(lists), only(registers)


def _unread(history: History) -> set[int]:
    """The ids of the appends that no read shows. They can go after all reads, and so be omitted."""
    reads = (op for op in history.ops if op.f == "read" and op.result)
    shown = {(read.key, value) for read in reads for value in read.result}
    return {id(op) for op in history.ops if op.f == "append" and (op.key, op.value) not in shown}


def without_unread(history: History) -> History:
    unread = _unread(history)
    return History([op for op in history.ops if id(op) not in unread], history.failed, history.times_are_ns)


def lost_append(history: History) -> tuple[Op, Op] | None:
    """An append that no read shows, and a read that was called after it had returned."""
    unread = _unread(history)
    first: dict[object, Op] = {}
    for op in history.ops:
        if id(op) in unread and not op.pending and (op.key not in first or op.ret < first[op.key].ret):
            first[op.key] = op
    for op in history.ops:
        append = first.get(op.key)
        if op.f == "read" and append is not None and append.ret < op.call:
            return append, op
    return None


def _steps(transactions: Iterable[Op]) -> Iterable[Op]:
    for op in transactions:
        answered = op.result not in (None, UNKNOWN)
        for f, key, *values in steps_of(op):
            if f in READS:
                if answered and values and values[0] is not UNKNOWN:
                    yield Op(op.index, op.process, "read", key, None, values[0], op.call, op.ret)
            else:
                kind = "write" if f in WRITES else str(f).removeprefix(":")
                result = UNKNOWN if op.pending else None
                yield Op(op.index, op.process, kind, key, values[0] if values else None, result, op.call, op.ret)
