"""Kafka-style logs: each value that is sent gets an offset, and every poll sees the same value at that offset.

Rules
* linearizability/two-values: an offset of a log holds one value.
* linearizability/two-places: a value that was sent once is at one offset.
* linearizability/send-order: a send gets a higher offset than every send that ended before it began.
* linearizability/backwards: the offsets that a consumer polls increase. After ``assign`` it starts afresh. With
  ``subscribe`` the broker may reassign it, so neither this rule nor `skipped` applies between polls.
* linearizability/skipped: a poll omits no offset that holds a value: within its result, after its start offset, or since
  its client's previous poll.
* linearizability/phantom: a log holds only values that were sent, and not refused.
* linearizability/lost: an acknowledged send is polled, if later offsets are.
"""

import bisect
import itertools
from collections.abc import Iterator
from typing import Any, NamedTuple

import msgspec

from harness.checkers.linearizability import shapes
from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.fields import is_map, number, without_colon
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation

Polled = tuple[tuple[Any, Any], ...]
"""((offset, value), …)"""


class _Sighting(NamedTuple):
    """An offset, and an operation that showed it."""

    offset: Any
    op: Op


class _Log(msgspec.Struct):
    values: dict[Any, tuple[Any, Op]] = {}
    """Offset -> (value, the first operation that showed it)."""
    offsets: dict[Any, _Sighting] = {}
    """Value -> (offset, the first operation that showed it)."""
    polled: dict[Any, Op] = {}
    """Offset -> the first poll of it."""

    def record(self, key: Any, offset: Any, value: Any, op: Op) -> None:
        """Record a value's offset. Raises RuleViolation if another operation disagrees."""
        other, before = self.values.setdefault(offset, (value, op))
        if other != value:
            two = f"{show_value(other)} and {show_value(value)}"
            raise RuleViolation("two-values", f"{_log_name(key)} holds {two} at offset {offset}", op, before)
        elsewhere, before = self.offsets.setdefault(value, _Sighting(offset, op))
        if elsewhere != offset:
            why = f"{_log_name(key)} holds {show_value(value)} at offsets {elsewhere} and {offset}"
            raise RuleViolation("two-places", why, op, before)


class Log(InvariantModel):
    name = "log"
    about = "logs with offsets: send, poll (as with Kafka), txn of both; assign, subscribe"
    queries = frozenset()
    functions = frozenset({"send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"})

    def unreadable(self, op: Op) -> str:
        if op.f == "poll" and op.result is not None and not _steps(op.result) and not _are_pairs(op.result):
            return "poll must return a list of [offset, value]"
        if op.f == "send" and op.result != op.value and not isinstance(number(op.result), int | tuple | None):
            return "send must return its offset as an integer"
        return ""

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        logs = _reconstruct(history)
        polled = sum(len(log.polled) for log in logs.values())
        if not polled:
            return None
        for key, log in logs.items():
            _find_lost(key, log)
        _check_sends(logs, history.ops)
        _check_polls(logs, history.ops)
        unread = sum(len(log.values) for log in logs.values()) - polled
        rest = f"; no poll reached the last {unread}" if unread else ""
        return f"{polled} values of {len(logs)} logs, each at one offset, none lost{rest}", {}


def _reconstruct(history: History) -> dict[Any, _Log]:
    """The logs according to all sends and polls. Raises RuleViolation on a contradiction."""
    sent = _sent(history.ops)
    failed = _sent(history.failed)
    logs: dict[Any, _Log] = {}
    for op in history.ops:
        for key, offset, value in _sends(op):
            if offset is not None:
                logs.setdefault(key, _Log()).record(key, offset, value, op)
        for key, records in _polls(op):
            log = logs.setdefault(key, _Log())
            for offset, value in records:
                log.record(key, offset, value, op)
                log.polled.setdefault(offset, op)
                if (key, value) not in sent:
                    others = [failed[key, value]] if (key, value) in failed else []
                    why = "whose send failed" if others else "which nobody sent"
                    raise RuleViolation("phantom", f"{_log_name(key)} holds {show_value(value)}, {why}", op, *others)
    return logs


def _find_lost(key: Any, log: _Log) -> None:
    last = max(log.polled, default=-1)
    for offset, (value, op) in log.values.items():
        if offset not in log.polled and offset < last:
            lost = f"no poll returned {show_value(value)} at offset {offset} of {_log_name(key)}"
            raise RuleViolation("lost", f"{lost}, although polls reached offset {last}", op, log.polled[last])


def _check_sends(logs: dict[Any, _Log], ops: list[Op]) -> None:
    """Check that a send gets a higher offset than every send to the same log that returned before it began."""
    sends: dict[Any, list[_Sighting]] = {}
    for op in ops:
        for key, offset, value in _sends(op):
            if offset is None and key in logs and value in logs[key].offsets:
                offset = logs[key].offsets[value].offset
            if offset is not None:
                sends.setdefault(key, []).append(_Sighting(offset, op))
    for key, offsets in sends.items():
        latest: _Sighting | None = None  # the send that began last, among those with lower offsets
        for offset, op in sorted(offsets, key=lambda send: send.offset):
            if latest is not None and op.ret < latest.op.call:
                later = f"a send that began after it had completed got offset {latest.offset}"
                why = f"a send to {_log_name(key)} got offset {offset}, but {later}"
                raise RuleViolation("send-order", why, op, latest.op)
            if latest is None or op.call > latest.op.call:
                latest = _Sighting(offset, op)


def _check_polls(logs: dict[Any, _Log], ops: list[Op]) -> None:
    """Check that each client continues where it stopped, and skips nothing."""
    known = {key: sorted(log.values) for key, log in logs.items()}
    may_rebalance = any(op.f == "subscribe" for op in ops)
    last_polled: dict[Any, dict[Any, _Sighting]] = {}  # by client and log
    for op in sorted(ops, key=lambda op: op.call):
        positions = last_polled.setdefault(op.process, {})
        if op.f == "assign":
            positions.clear()
        for key, records in _polls(op):
            offsets = [offset for offset, _ in records]
            if not offsets:
                continue
            if _has_start_offset(op):
                _check_start(logs[key], known[key], key, op, offsets[0])
            elif key in positions and not may_rebalance:
                previous = positions[key]
                _check_consecutive(logs[key], known[key], key, [previous.offset, offsets[0]], op, previous.op)
            _check_consecutive(logs[key], known[key], key, offsets, op, earlier_poll=op)
            positions[key] = _Sighting(offsets[-1], op)


def _check_consecutive(log: _Log, known: list[Any], key: Any, polled: list[Any], poll: Op, earlier_poll: Op) -> None:
    """Check that the offsets increase, and skip none of ``known``. The first one came from ``earlier_poll``."""
    for offset, after in itertools.pairwise(polled):
        if after <= offset:
            polls = [poll] if earlier_poll is poll else [poll, earlier_poll]
            raise RuleViolation("backwards", f"offset {after} of {_log_name(key)} was polled after {offset}", *polls)
        following = known[bisect.bisect_right(known, offset)]
        if following < after:
            _, proof = log.values[following]
            why = f"offset {following} of {_log_name(key)} was skipped between {offset} and {after}"
            raise RuleViolation("skipped", why, poll, proof)


def _check_start(log: _Log, offsets: list[Any], key: Any, poll: Op, first: Any) -> None:
    """Check that a poll omits no record between its start offset and ``first``, the first offset that it returned."""
    start = number(poll.value)
    if first <= start:
        return
    expected = offsets[bisect.bisect_left(offsets, start)]
    if expected < first:
        _, proof = log.values[expected]
        why = f"a poll of {_log_name(key)} from offset {start} skipped offset {expected}, and began at {first}"
        raise RuleViolation("skipped", why, poll, proof)


def _log_name(key: Any) -> str:
    return "the log" if key is None else f"log {key}"


def _has_start_offset(op: Op) -> bool:
    """A poll that names its start offset need not continue from the last one."""
    return op.f == "poll" and isinstance(number(op.value), int)


def _steps(value: Any) -> list[tuple[Any, ...]]:
    """The steps ``[:send key value]`` and ``[:poll …]`` in an operation's argument or result."""
    items = value if isinstance(value, tuple) else ()
    return [step for step in items if isinstance(step, tuple) and step and without_colon(step[0]) in ("send", "poll")]


def _are_pairs(value: Any) -> bool:
    return isinstance(value, tuple) and all(map(shapes.is_pair, value))


def _sends(op: Op) -> Iterator[tuple[Any, Any, Any]]:
    """(log, offset or None, value) of every value that an operation sends.

    A plain send takes ``value`` or ``[log value]``, and returns the offset. In Jepsen's form, the step
    ``[:send log value]`` comes back as ``[:send log [offset value]]``.
    """
    answered = not op.pending and op.result is not UNKNOWN
    steps = _steps(op.result if answered and op.result is not None else op.value)
    if op.f == "send" and not steps:
        returned = op.result if op.result == op.value else number(op.result)
        offset = returned if answered and isinstance(returned, int) else None
        keyed = op.key is None and isinstance(op.value, tuple) and len(op.value) == 2
        key, value = op.value if keyed else (op.key, op.value)
        yield key, offset, value
    for _, key, value, *_ in (step for step in steps if without_colon(step[0]) == "send" and len(step) > 2):
        if answered and isinstance(value, tuple) and len(value) == 2:
            yield key, value[0], value[1]
        else:
            yield key, None, value


def _polls(op: Op) -> Iterator[tuple[Any, Polled]]:
    """(log, records) from a result: ``[[offset value] …]``, ``{log records}``, or steps ``[:poll {log records}]``."""
    if op.pending or op.result in (None, UNKNOWN):
        return
    steps = _steps(op.result)
    if op.f == "poll" and not steps and _are_pairs(op.result):
        if op.key is None and op.result and all(is_map(records) for _, records in op.result):
            yield from op.result  # {"a": [[0 5]]}
        else:
            yield op.key, tuple((number(offset), value) for offset, value in op.result)
    for step in steps:
        if without_colon(step[0]) == "poll" and len(step) > 1 and _are_pairs(step[1]):
            yield from ((key, records) for key, records in step[1] if records and _are_pairs(records))


def _sent(ops: list[Op]) -> dict[tuple[Any, Any], Op]:
    return {(key, value): op for op in ops for key, _, value in _sends(op)}
