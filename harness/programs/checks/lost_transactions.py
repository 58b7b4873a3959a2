"""Find transactions that were acknowledged but are missing from every final read.

The isolation levels miss these: an empty database is serializable.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from harness.checkers.calls import Call
from harness.checkers.linearizability.history import freeze
from harness.record.results import Coverage, Violation


class _Step(NamedTuple):
    f: Any
    key: Any
    value: Any
    call: Call


def _steps(calls: Sequence[Call]) -> Iterator[_Step]:
    for call in calls:
        if call.f == "txn" and call.type == "ok" and isinstance(call.result, list | tuple):
            triples = (freeze(step) for step in call.result if isinstance(step, list | tuple) and len(step) == 3)
            yield from (_Step(f, key, value, call) for f, key, value in triples)


def find_lost(calls: Sequence[Call], final: Sequence[Call]) -> tuple[list[Violation], Coverage]:
    """``final``: the successful operations since the final reads began.

    Weak isolation may reorder writes, so a write to a register counts as lost only if the register is empty.
    """
    seen: dict[Any, set[Any]] = {}
    last_read: dict[Any, Call] = {}
    for step in _steps(final):
        if step.f == "r":
            values = seen.setdefault(step.key, set())
            if isinstance(step.value, tuple):  # a list
                values.update(step.value)
            elif step.value is not None:
                values.add(step.value)
            last_read[step.key] = step.call
    writes = [step for step in _steps(calls) if step.f != "r"]
    if final:
        writes = [write for write in writes if (write.call.ret_ns or 0) < final[0].call_ns]
    covered = [write for write in writes if write.key in seen]
    violations: dict[int, Violation] = {}
    for f, key, value, call in covered:
        if not seen[key] or (f == "append" and value not in seen[key]):
            text = f"{value!r} was written to {key}, but no final read returned it"
            operations = (call.as_dict(), last_read[key].as_dict())
            violations.setdefault(
                call.index, Violation("durability/lost-write", text, call.ret_ns or 0, operations=operations)
            )
    return list(violations.values()), Coverage(len(covered), len(writes), "acknowledged writes")
