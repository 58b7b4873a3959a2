"""Explain a failed verification, for the check ``recovery``.

A *verification* (``nemesis/recovery/verification.py``) waits, with no fault active, until every kind of operation succeeds
again. If it times out, its row in the fault log lists the (kind, node) pairs that were still missing.
"""

from collections import Counter
from collections.abc import Iterable

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.record.availability import kind_of
from harness.record.results import Violation
from harness.record.rows import NO_NODE, FaultEvent
from harness.text.lists import joined
from harness.text.times import instant
from harness.workloads.version_replies import DELETE, WATCH, WRITE, parse_batch
from harness.workloads.watch import STREAM_KEY
from nemesis.recovery.verification import DEAD_CONNECTIONS, STREAM


def stuck_operations(case: Case, verification: FaultEvent) -> Iterable[Violation]:
    """One violation for each kind of operation that did not succeed."""
    ended_ns = verification.time_ns
    began_ns = ended_ns - verification.evidence["took_ns"]
    period = f"from {instant(began_ns - case.started_ns)} to {instant(ended_ns - case.started_ns)}"
    calls = [call for call in case.call_of.values() if call.call_ns <= ended_ns]
    anything_works = any(call.type == "ok" and began_ns <= call.call_ns <= ended_ns for call in case.calls)
    rule = "recovery/operation-stuck" if anything_works else "recovery/no-progress"

    for kind, nodes in _missing_nodes_by_kind(verification).items():
        if kind == STREAM:
            yield _silent_streams(case, calls, nodes, ended_ns)
            continue
        any_node_suffices = NO_NODE in nodes
        at_nodes = (call for call in calls if any_node_suffices or call.node in nodes)
        of_kind = [call for call in at_nodes if kind_of(call.f, call.value) == kind]
        last_success = next((call for call in reversed(of_kind) if call.type == "ok" and call.call_ns < began_ns), None)
        attempts = [call for call in of_kind if call.call_ns >= began_ns]

        names = [case.roster.names[node] for node in nodes if node != NO_NODE]
        error, times = _commonest_error(attempts)
        outcome = f"{times:,} of them ending in `{error}`" if error else "no answer"
        text = (
            f"{_what_is_missing(case, kind, names, last_success)}, although {_conditions(verification)} {period}; "
            f"{len(attempts):,} attempts in that time, {outcome}"
        )
        proof = tuple(call.as_dict() for call in (last_success, *attempts[:1]) if call)
        details = {"operation": kind, "error": error}
        yield Violation(rule, text, ended_ns, agents=tuple(names), operations=proof, details=details)


def _conditions(verification: FaultEvent) -> str:
    if targets := verification.evidence.get(DEAD_CONNECTIONS):
        return f"only old connections to {joined(targets)} were silent, and new ones worked"
    return "no fault was active"


def _silent_streams(case: Case, calls: list[Call], nodes: list[int], ended_ns: int) -> Violation:
    """Open watches went on answering, but without a change that was acknowledged (``clients/streams.py``)."""
    answered = [call for call in calls if call.key == STREAM_KEY and call.type == "ok"]
    watch = next(call for call in reversed(answered) if call.f == WATCH and call.node == nodes[0])
    position = parse_batch(watch.result, watch.value).position
    changes = [call for call in answered if call.f in (WRITE, DELETE) and not isinstance(call.result, bool | None)]
    change = max(changes, key=lambda call: int(call.result))

    names = [case.roster.names[node] for node in nodes if node != NO_NODE]
    where = f" at {names[0]}" if names else ""
    others = f"; so did the watch at {joined(names[1:])}" if names[1:] else ""
    what = "delete" if change.f == DELETE else "write"
    text = (
        f"an open watch{where} went silent at version {position}: without any fault, it delivered neither the {what} "
        f"with version {change.result} nor an error in {instant(ended_ns - (change.ret_ns or 0))}{others}"
    )
    proof = (change.as_dict(), watch.as_dict())
    return Violation("recovery/consumer-stalled", text, ended_ns, agents=tuple(names), operations=proof)


def _missing_nodes_by_kind(verification: FaultEvent) -> dict[str, list[int]]:
    nodes_by_kind: dict[str, list[int]] = {}
    for kind, node in verification.evidence["missing"]:
        nodes_by_kind.setdefault(kind, []).append(node)
    return nodes_by_kind


def _commonest_error(attempts: list[Call]) -> tuple[str | None, int]:
    """The error, if there was any, and how often it occurred."""
    errors = Counter(call.error for call in attempts if call.error)
    if not errors:
        return None, 0
    return errors.most_common(1)[0]


def _what_is_missing(case: Case, kind: str, names: list[str], last_success: Call | None) -> str:
    where = f" at {joined(names)}" if names else ""
    if last_success is None:
        return f"no {kind} has ever succeeded{where}"
    return f"no {kind} has succeeded{where} since {instant((last_success.ret_ns or 0) - case.started_ns)}"
