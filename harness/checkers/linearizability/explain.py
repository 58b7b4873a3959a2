"""Explain why a history is not linearizable: the rule, at most six operations, and why each precedes the next."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import numpy as np

from harness.checkers.linearizability.encode import Encoded, EncodingViolation
from harness.checkers.linearizability.history import NEVER, Op, key_prefix, show, show_value
from harness.checkers.linearizability.registers import written_value
from harness.checkers.linearizability.search import SearchResult
from harness.checkers.linearizability.zones import Finding

MAX_OPERATIONS = 6
DATES_FROM_NS = 10**18
"""Times from this many nanoseconds on (the year 2001) are shown as dates."""

RULES = {
    "phantom-read": "a read returned a value that nobody wrote",
    "aborted-read": "aborted read: a read returned a value whose only write was reported as failed",
    "phantom-source": "a compare-and-set succeeded on a value that nobody wrote",
    "consumed-twice": "lost update: two compare-and-sets replaced the same value, which was written only once",
    "source-cycle": "successful compare-and-sets each need the other's value first",
    "read-from-future": "a read returned a value before the operation that writes it was called",
    "chain-order": "stale value: an operation saw a value after a compare-and-set had replaced it",
    "append-order": "an element appears before another one whose append had already completed",
    "stale-list": "stale read: a read lacks an element that had been appended or read before it began",
    "overlapping-values": "stale read: a value was seen again after another write had replaced it",
    "stale-value": "stale read: an older value was seen after a newer write had completed",
    "failed-on-a-match": "a compare-and-set failed although it found the expected value",
    "forked-lists": "two reads of an append-only list disagree about its order",
    "appended-twice": "a value that was appended once appears twice in the list",
    "append-place": "an element is not at the position that its append returned",
    "missing-append": "a list has more elements than were appended",
    "twice-in-set": "a read of a set returned the same element twice",
    "lost-element": "lost element: an element of a grow-only set was missing from a later read",
    "forked-sets": "of two reads of a grow-only set, neither contains the other",
    "no-state-left": "no order of the operations explains this result",
    "broken-invariant": "an invariant of the specification does not hold",
}


def format_time(time: int, in_ns: bool) -> str:
    """Format a time as milliseconds, a date or an event position."""
    if time >= NEVER:
        return "never"
    if not in_ns:
        return f"event {time}"
    if time >= DATES_FROM_NS:
        return f"{np.datetime_as_string(np.datetime64(time // 1000, 'us')).replace('T', ' ')} UTC"
    return f"{time} ns" if time < 100_000 and time % 1000 else f"{time / 1e6:.3f} ms"


def describe_edge(earlier: Op | None, later: Op | None, how: str, in_ns: bool) -> str:
    """Describe why one operation precedes another. None stands for the initial value."""
    first = "the initial value" if earlier is None else show(earlier)
    second = "the initial value" if later is None else show(later)
    if how == "real time":
        if earlier is None:
            return f"{first} comes before {second}: it was there from the start"
        end = format_time(earlier.ret, in_ns)
        begin = "the start" if later is None else format_time(later.call, in_ns)
        return f"{first} comes before {second}: the first returned at {end}, the second was called at {begin}"
    if how == "shown":
        return f"{first} comes before {second}: a read returned the values in this order"
    if how == "less":
        what = f"the value of {second}" if later is None or later.f != "append" else show_value(later.value)
        return f"{first} comes before {second}: its result does not contain {what}"
    if how == "chain":
        return f"{first} comes before {second}: compare-and-sets lead from the first value to the second"
    return f"{first} comes before {second}: the second saw the value that the first produced"


def _op_at(encoded: Encoded, position: int) -> Op | None:
    """None stands for the initial value."""
    return encoded.ops[position] if position >= 0 else None


def zones_violation(
    finding: Finding, encoded: Encoded, in_ns: bool
) -> tuple[str, tuple[Op, ...], tuple[str, ...], str]:
    """(rule, operations, edges in prose, sentence) of a violation that the zones found."""
    ops = tuple(encoded.ops[position] for position in finding.operations)[:MAX_OPERATIONS]
    rule = finding.rule
    edges = finding.edges
    if rule == "chain-order" and any(op.f == "append" for op in ops):
        _, late_position, _ = edges[0]
        late = _op_at(encoded, late_position)  # called after the other returned, yet it saw an earlier value
        rule = "stale-list" if late is not None and late.f == "read" else "append-order"
        chain = "less" if rule == "stale-list" else "shown"
        edges = tuple((a, b, chain if how == "chain" else how) for a, b, how in edges)
    because = [describe_edge(_op_at(encoded, a), _op_at(encoded, b), how, in_ns) for a, b, how in edges]
    values = [show_value(encoded.values[cluster]) for cluster in finding.clusters]
    if rule in ("overlapping-values", "stale-value"):
        because = _two_values(finding, encoded, in_ns)
    elif rule == "chain-order":
        first, second = values
        because.append(f"but the chain of compare-and-sets leads from {first} back to before {second}: impossible")
    elif rule in ("phantom-read", "phantom-source"):
        because.append(f"nobody wrote {values[0]}, and it is not the initial value (failed writes do not count)")
        because += _type_mismatch_hint(finding.clusters[0], encoded)
    elif rule == "consumed-twice":
        because.append(f"both replaced {values[0]}, which was written only once")
    return rule, ops, tuple(because), sentence(rule, encoded.keys[finding.key], ops)


def _two_values(finding: Finding, encoded: Encoded, in_ns: bool) -> list[str]:
    """Explain two groups of operations that each precede the other.

    A group is a value with its appends or compare-and-sets. The first edge leads from group A to group B, and the last
    one back, as in "write x precedes write y" and "read y precedes read x". Each group is named by the value that was
    read (``seen``), which may have been derived from the written one (``root``).
    """
    ends = [(_op_at(encoded, source), _op_at(encoded, target)) for source, target, _ in finding.edges]
    first_a, first_b = ends[0]
    last_b, last_a = ends[-1]
    names = []
    because = []
    for cluster, group in zip(finding.clusters, ((last_a, first_a), (first_b, last_b)), strict=True):
        root = encoded.values[cluster]
        seen = next((op.result for op in group if op is not None and op.f == "read"), root)
        names.append(show_value(seen))
        if names[-1] != show_value(root) and seen:
            origin = "the initial value" if None in group else show_value(root)
            because.append(f"{names[-1]} was built from {origin} with no other write in between")
    first, second = names
    because.append(
        f"the operations on {first} and those on {second} cannot interleave, since each value was written once"
    )
    because += [describe_edge(a, b, how, in_ns) for (a, b), (_, _, how) in zip(ends, finding.edges, strict=True)]
    return [*because, f"so {first} comes before {second}, and {second} before {first}: impossible"]


def _type_mismatch_hint(cluster: int, encoded: Encoded) -> list[str]:
    """A hint if the same value was written as a number and read as a string or keyword, or the reverse."""
    value = encoded.values[cluster]
    key_of = encoded.columns.key_of
    plain = str(value).removeprefix(":")
    for number, other in enumerate(encoded.values):
        if other != value and str(other).removeprefix(":") == plain and key_of[number] == key_of[cluster]:
            return [f"{other!r} was written but {value!r} was read: does the client preserve the type?"]
    return []


def describe_assumptions(ops: Iterable[Op], in_ns: bool) -> tuple[str, ...]:
    return tuple(
        f"{show(op)}: it may have taken effect at any time after {format_time(op.call, in_ns)}, or never"
        for op in ops
        if op.pending
    )


def add_witnesses(
    ops: tuple[Op, ...], every: Sequence[Op], illegal: Callable[[tuple[Op, ...]], bool]
) -> tuple[tuple[Op, ...], tuple[str, ...]]:
    """Return ``ops`` and reasons.

    If ``ops`` alone are legal, add operations whose results prove that they took effect.
    """
    if illegal(ops):
        return ops, ()
    written = (written_value(op) for op in ops if op.f != "read")
    values = [value for value in written if value is not None]
    reasons: list[str] = []
    for value in values:  # grows by the values of pending compare-and-sets that must have happened
        op = _witness(value, every)
        if op is None or op in ops:
            continue
        if len(ops) >= MAX_OPERATIONS or illegal(ops):
            break
        ops = (*ops, op)
        if op.pending:
            values.append(written_value(op))
        reasons.append(f"{show(op)} shows that {show_value(value)} took effect, and fixes its place in the order")
    return ops, tuple(reasons)


def _witness(value: Any, ops: Sequence[Op]) -> Op | None:
    """The operation with the smallest result that contains the value.

    Failing that, a pending compare-and-set that expects it.
    """
    showing = [op for op in ops if not op.pending and _size_of_result_with(op, value)]
    if showing:
        return min(showing, key=lambda op: _size_of_result_with(op, value))
    pending_swaps = (op for op in ops if op.f == "cas" and op.pending)
    return next((op for op in pending_swaps if op.value[0] == value), None)


def _size_of_result_with(op: Op, value: Any) -> int:
    """0 if the result lacks the value, 1 if it is that value, and more for a longer list or text that contains it."""
    if op.f == "cas":
        expected, _ = op.value
        applied, found = op.result
        seen = expected if applied else found
        return 1 if seen == value else 0
    if op.f != "read":
        return 0
    if op.result == value:
        return 1
    if isinstance(op.result, tuple) or (isinstance(op.result, str) and isinstance(value, str)):
        return len(op.result) + 1 if value in op.result else 0
    return 0


def encoding_violation(finding: EncodingViolation) -> tuple[tuple[Op, ...], tuple[str, ...], str]:
    ops = finding.ops[:MAX_OPERATIONS]
    return ops, (finding.detail,), sentence(finding.rule, finding.key, ops)


def sentence(rule: str, key: Any, ops: Sequence[Op]) -> str:
    return f"{key_prefix(key)}{RULES[rule]} ({'; '.join(map(show, ops[:2]))})"


def search_violation(
    result: SearchResult, key: Any, describe_state: Callable[[Any], str] = repr
) -> tuple[tuple[str, ...], str]:
    """Explain a return that no configuration survived: (why each possible state fails, sentence)."""
    assert result.op is not None
    because = [
        f"if the state before is {describe_state(state)}: {reason}"
        for state, reason in zip(result.states, result.reasons, strict=True)
    ]
    if result.in_flight:
        because.append("concurrent operations, tried in every order: " + "; ".join(map(show, result.in_flight[:10])))
    if result.used_pending:
        because.append(f"up to {result.used_pending} operations without a reply were assumed to have taken effect")
    return tuple(because), f"{key_prefix(key)}{RULES['no-state-left']}: {show(result.op)}"
