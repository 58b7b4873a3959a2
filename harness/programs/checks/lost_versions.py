"""Find the acknowledged changes of a versioned store that a final read does not reflect.

Only values and times are compared, because versions may be opaque.
"""

import math
from collections.abc import Sequence
from typing import Any

from harness.checkers.calls import Call
from harness.record.results import Coverage, Violation
from harness.workloads.version_replies import CAS, DELETE, READ, WRITE

CHANGES = frozenset({WRITE, CAS, DELETE})


def find_lost(calls: Sequence[Call], final: Sequence[Call]) -> tuple[list[Violation], Coverage]:
    """``final``: the successful operations since the final reads began."""
    by_key: dict[str, list[Call]] = {}
    for call in calls:
        if call.f in CHANGES and call.type != "fail":
            by_key.setdefault(call.key, []).append(call)
    reads = [call for call in final if call.f == READ]
    violations: dict[int, Violation] = {}
    for read in reads:
        for change in _missed_by(read, by_key.get(read.key, [])):
            violations.setdefault(change.index, _violation(change, read))
    acknowledged = [change for changes in by_key.values() for change in changes if _took_effect(change)]
    read_keys = {read.key for read in reads}
    covered = sum(change.key in read_keys for change in acknowledged)
    why = "no final read was answered for their keys" if covered < len(acknowledged) else ""
    return list(violations.values()), Coverage(covered, len(acknowledged), "acknowledged writes", why=why)


def _missed_by(read: Call, changes: list[Call]) -> list[Call]:
    """The changes before the read that began after every operation that could explain its result had ended."""
    found = _found(read)
    origins = [change for change in changes if _written(change) == found and change.call_ns <= _end_ns(read)]
    if found is not None and not origins:
        return []  # the model reports a value that nobody wrote
    origin_ns = max(map(_end_ns, origins), default=-math.inf)
    return [one for one in changes if _took_effect(one) and origin_ns < one.call_ns and _end_ns(one) < read.call_ns]


def _took_effect(change: Call) -> bool:
    return change.type == "ok" and change.result is not None and change.result is not False


def _end_ns(call: Call) -> float:
    return call.ret_ns if call.type == "ok" and call.ret_ns is not None else math.inf


def _written(change: Call) -> Any:
    if change.f == CAS:
        _expected, value = change.value
        return value
    return None if change.f == DELETE else change.value


def _found(read: Call) -> Any:
    match read.result:
        case [_version, value]:
            return value
    return read.result


def _violation(change: Call, read: Call) -> Violation:
    what = "a delete" if change.f == DELETE else f"the write of {_written(change)!r}"
    found = "nothing" if _found(read) is None else repr(_found(read))
    return Violation(
        "durability/lost-write",
        f"{change.key}: {what} (version {change.result}) was acknowledged and is gone: a final read found {found}",
        change.ret_ns or 0,
        key=change.key,
        operations=(change.as_dict(), read.as_dict()),
    )
