"""Pair the invocations and completions of a recorded history into calls."""

from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

import msgspec

from harness.record.rows import NO_NODE, Operation, client_name
from harness.workloads.specified.calls import is_call, show_call

OperationName = tuple[int, int]
"""(process, seq) of an operation, (client, seq) of its command."""

MAX_PROBLEMS = 20


class Call(msgspec.Struct, gc=False):
    """One operation of a client: its invocation together with its completion."""

    index: int
    """Position of the invocation in the history."""
    process: int
    seq: int
    f: str
    key: str
    value: Any
    """The argument."""
    call_ns: int
    intended_ns: int
    type: Literal["ok", "fail", "info"] = "info"
    """``info`` also when no completion was recorded."""
    ret_ns: int | None = None
    result: Any = None
    """The value of the completion."""
    applied: bool | None = None
    seen: Any = None
    node: int = NO_NODE
    error: str | None = None

    @property
    def name(self) -> str:
        what = show_call(self.f, self.value) if is_call(self.f) else f"{self.f} {self.key}"
        return f"{what} (client {client_name(self.process)}, operation {self.seq})"

    def as_dict(self) -> dict[str, Any]:
        value = self.result if self.f == "read" and self.type == "ok" else self.value
        names = ("index", "process", "seq", "f", "key", "value", "type", "call_ns", "ret_ns", "applied", "seen")
        return {name: getattr(self, name) for name in names} | {"value": value}


class Mismatch(NamedTuple):
    """An event of the history that does not fit the earlier ones."""

    sentence: str
    event: Operation
    calls: tuple[Call, ...]
    """The calls that it concerns, in the order of their invocations."""


def pair(operations: Sequence[Operation]) -> tuple[dict[OperationName, Call], list[Mismatch]]:
    """Pair events into calls. Returns (process, seq) -> call, in order of invocation, and the problems found."""
    calls: dict[OperationName, Call] = {}
    # `in_flight` holds each process's latest open invocation. `overtaken` holds older invocations that are still open.
    in_flight: dict[int, Call] = {}
    overtaken: dict[OperationName, Call] = {}
    problems: list[Mismatch] = []
    for index, op in enumerate(operations):
        process = op.process
        seq = op.seq
        if op.type == "invoke":
            call = Call(index, process, seq, op.f, op.key, op.value, op.time_ns, op.intended_ns or op.time_ns)
            if calls.setdefault((process, seq), call) is not call:
                sentence = f"history: {_operation_name(op)} is invoked twice"
                problems.append(Mismatch(sentence, op, (calls[process, seq], call)))
                continue
            if process in in_flight:
                other = in_flight[process]
                overtaken[process, other.seq] = other
                sentence = (
                    f"history: client {client_name(process)} invokes operation {seq} while {other.seq} is in flight"
                )
                problems.append(Mismatch(sentence, op, (other, call)))
            in_flight[process] = call
            continue
        opened = in_flight.pop(process, None)
        if opened is None or opened.seq != seq:
            if opened is not None:
                overtaken[process, opened.seq] = opened
            opened = overtaken.pop((process, seq), None)
            if opened is None:
                earlier = (calls[process, seq],) if (process, seq) in calls else ()
                problems.append(
                    Mismatch(f"history: {_operation_name(op)} completes but was not in flight", op, earlier)
                )
                continue
        if op.time_ns < opened.call_ns:
            problems.append(Mismatch(f"history: {_operation_name(op)} completes before its invocation", op, (opened,)))
        opened.type = op.type
        opened.result = op.value
        opened.applied = op.applied
        opened.seen = op.seen
        opened.node = op.node
        opened.error = op.error
        if op.type != "info":
            opened.ret_ns = op.time_ns
    return calls, problems[:MAX_PROBLEMS]


def _operation_name(op: Operation) -> str:
    return f"operation {op.seq} of client {client_name(op.process)}"
