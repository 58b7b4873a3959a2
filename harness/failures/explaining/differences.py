"""The keys for which diverged replicas return different values."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from harness.checkers.linearizability.history import freeze, show_value
from harness.checkers.recording import Op
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.plan import SECOND

MAX_NAMED_KEYS = 3
SETTLED_NS = 2 * SECOND
"""A write whose outcome is unknown may still take effect for about this long."""


class Difference(NamedTuple):
    key: str
    reads: list[Op]
    """One for each node, without a write between them."""
    older_result: object
    """What the nodes return that are furthest behind."""
    first_missing: str
    """The first value that has replaced it elsewhere; "" if that is unknown."""
    since_ns: int
    """When that value was written, or else when the difference was read."""


def differences_in(history: Sequence[Op], writes: Mapping[str, Op], until_ns: int) -> list[Difference]:
    """``writes``: each unique value -> the operation that wrote it. The oldest difference comes first."""
    by_key: dict[str, list[Op]] = {}
    for op in history:
        by_key.setdefault(op.key, []).append(op)
    found = (_differing_reads(ops, until_ns) for ops in by_key.values())
    return sorted((_difference(reads, writes) for reads in found if reads), key=lambda one: one.since_ns)


def _differing_reads(ops: Sequence[Op], until_ns: int) -> list[Op]:
    """The reads of one key in the quiet period that ends last before that time, or in a later one, if they differ."""
    periods: list[dict[str, Op]] = [{}]
    quiet_from_ns = 0
    for op in ops:
        if op.f != "read" and op.type != "fail":
            quiet_from_ns = max(quiet_from_ns, op.end_ns or op.start_ns + SETTLED_NS)
            periods = [*periods, {}] if op.start_ns > until_ns else [{}]
        elif op.f == "read" and op.type == "ok" and op.node and op.start_ns > quiet_from_ns:
            periods[-1][op.node] = op
    differing = (period for period in periods if len({freeze(read.result) for read in period.values()}) > 1)
    return sorted(next(differing, {}).values(), key=lambda read: read.node or "")


def _difference(reads: list[Op], writes: Mapping[str, Op]) -> Difference:
    def written_ns(read: Op) -> int:
        write = writes.get(str(read.result))
        return write.start_ns if write else -1

    oldest = min(reads, key=written_ns)
    returned = [str(read.result) for read in reads]
    later = [
        (op.start_ns, value)
        for value, op in writes.items()
        if op.key == oldest.key and op.start_ns > written_ns(oldest) and (value in returned or has_taken_effect(op))
    ]
    since_ns, first_missing = min(later, default=(oldest.time_ns, ""))
    return Difference(oldest.key, reads, oldest.result, first_missing, since_ns)


def has_taken_effect(write: Op) -> bool:
    if write.type != "ok" or write.f != "cas":
        return write.type == "ok"
    return bool(write.result[0] if isinstance(write.result, list | tuple) and write.result else write.result)


def describe_differences(differences: Sequence[Difference]) -> list[str]:
    if not differences:
        return ["The clients' reads show no key that differs. The nodes may forward reads, or differ in other state."]
    named = "; ".join(map(_values_by_node, differences[:MAX_NAMED_KEYS]))
    more = "; …" if len(differences) > MAX_NAMED_KEYS else ""
    sentences = [f"Reads differ for {count(len(differences), 'key')}: {named}{more}."]
    if known := [one for one in differences if one.first_missing]:
        first = known[0]
        text = f"The oldest write that a node does not reflect is {first.first_missing} to {first.key}, "
        text += f"requested at {instant(first.since_ns)}"
        if len(known) > 1:
            text += f"; for each other key, the first such write came by {instant(known[-1].since_ns)}"
        sentences.append(f"{text}.")
    return sentences


def _values_by_node(difference: Difference) -> str:
    nodes_by_value: dict[str, list[str]] = {}
    for read in difference.reads:
        nodes_by_value.setdefault(show_value(freeze(read.result))[:40], []).append(read.node or "")
    sides = ", but ".join(f"{value} on {joined(nodes)}" for value, nodes in nodes_by_value.items())
    return f"{difference.key} is {sides}"
