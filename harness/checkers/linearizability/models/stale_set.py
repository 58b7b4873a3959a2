"""An eventually consistent set, as with gossip or broadcast: every element must be seen in the end.

An element is *known* once its add, or a read that contains it, has returned. It is *late* if a later read lacks it. It
is *lost* if, in addition, no read that is concurrent with or later than that read contains it.

Rules
* linearizability/phantom: a set that may lag holds only elements that were added, and not refused.
* linearizability/lost: in the end, a set that may lag has every element that was acknowledged or read.
"""

from typing import Any

from harness.checkers.linearizability.containers import SetModel
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, by_key, show_value
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation
from harness.record.quantiles import quantile
from harness.text.times import span


class StaleSet(InvariantModel):
    name = "stale-set"
    about = "a set: add, read (all of it); reads may be stale, but no element is lost (also for broadcasts)"
    functions = frozenset({"read", "add"})
    results = SetModel.results
    keyed = True

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        late: dict[Any, int] = {}  # element -> how long after it was known a read still lacked it
        elements = reads = 0
        for key, ops in by_key(history.ops).items():
            completed_reads = [op for op in ops if op.f == "read" and op.result is not UNKNOWN]
            completed_reads.sort(key=lambda op: op.call)
            failed = {op.value: op for op in history.failed if op.key == key and op.f == "add"}
            known = _known(key, [op for op in ops if op.f == "add"], completed_reads, failed)
            _find_lost(key, known, completed_reads, late)
            elements = elements + len(known)
            reads = reads + len(completed_reads)
        if not reads:
            return None
        stats: dict[str, Any] = {"elements": elements, "late_elements": len(late)}
        if history.times_are_ns and elements:
            stats["stable_latency_ms"] = stable_latencies(list(late.values()), elements)
        summary = f"none of {elements} elements is lost"
        if late:
            latest = max(late, key=lambda element: late[element])
            delay = span(late[latest]) if history.times_are_ns else f"{late[latest]} events"
            stats |= {"latest_element": show_value(latest), "late_by": late[latest]}
            summary += f"; {len(late)} appeared late, the latest ({show_value(latest)}) by {delay}"
        return summary, stats


def stable_latencies(late_ns: list[int], elements: int) -> dict[str, float]:
    """Quantiles of the time from when an element is known until all reads contain it: Jepsen's stable latency."""
    all_ns = [0] * (elements - len(late_ns)) + late_ns
    return {f"{share:g}": round(quantile(all_ns, share) / 1e6, 1) for share in (0, 0.5, 0.95, 0.99, 1)}


def _known(key: Any, adds: list[Op], reads: list[Op], failed: dict[Any, Op]) -> dict[Any, tuple[int, Op]]:
    """Element -> (time, operation) at which it became known.

    Raises RuleViolation for an element that cannot be in the set.
    """
    known: dict[Any, tuple[int, Op]] = {}
    added = {op.value for op in adds}
    for op in adds:
        if op.ret < known.get(op.value, (NEVER, op))[0]:
            known[op.value] = (op.ret, op)
    for read in reads:
        elements = read.result or ()
        if len(set(elements)) < len(elements):
            twice = next(value for at, value in enumerate(elements) if value in elements[:at])
            raise RuleViolation("twice-in-set", f"{show_value(twice)} appears twice in a read", read, key=key)
        for element in elements:
            if element not in added:
                others = [failed[element]] if element in failed else []
                why = "whose add failed" if others else "which nobody added"
                raise RuleViolation("phantom", f"{show_value(element)} was read, {why}", read, *others, key=key)
            if read.ret < known.get(element, (NEVER, read))[0]:
                known[element] = (read.ret, read)
    return known


def _find_lost(key: Any, known: dict[Any, tuple[int, Op]], reads: list[Op], late: dict[Any, int]) -> None:
    """Record in ``late`` by how much elements were late. Raises RuleViolation for one that is lost."""
    shown_until: dict[Any, int] = {}  # element -> the last return of a read that contains it
    for read in reads:
        for element in read.result or ():
            shown_until[element] = max(shown_until.get(element, -1), read.ret)
    in_all_later_reads = set(known)
    for read in reversed(reads):
        for element in in_all_later_reads.difference(read.result or ()):
            since, proof = known[element]
            if since >= read.call:
                continue
            in_all_later_reads.discard(element)
            if shown_until.get(element, -1) < read.call:
                why = f"{show_value(element)} was in the set, but a later read lacks it and no read after that has it"
                raise RuleViolation("lost", why, proof, read, key=key)
            late[element] = max(late.get(element, 0), read.call - since)
