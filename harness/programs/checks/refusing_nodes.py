"""Compares a node that refuses the final reads with its peers: does it refuse as a healthy follower does?

Where that is certainly not so, a verification fails (``harness/programs/clients/service.py``). The doubtful cases are warnings.
"""

from collections.abc import Collection

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.record.excuses import Excuse, notable
from harness.record.rows import TIMED_OUT
from harness.text.lists import joined
from harness.text.masking import masked


def excuse_for_refusal(case: Case, node: str, answering: Collection[str]) -> Excuse:
    """``answering``: the nodes that have answered the final reads."""
    text = f"{node} refused the final reads"
    last = _last_answer(case, node)
    if last is not None and last.error and (doubt := _doubt(case, last, answering)):
        return notable("outage/unusual-refusal", f"{text} with `{last.error}`, {doubt}", symptom=masked(last.error))
    return Excuse("outage/refusing-node", f"{text}, which others answered")


def _last_answer(case: Case, node: str) -> Call | None:
    number = case.roster.names.index(node)
    return next((call for call in reversed(case.calls) if call.node == number and _was_answered(call)), None)


def _was_answered(call: Call) -> bool:
    return call.type == "ok" or call.error not in (None, TIMED_OUT)


def _doubt(case: Case, refusal: Call, answering: Collection[str]) -> str:
    """Why the refusal does not look like a follower's, or ""."""
    first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=case.ended_ns)
    errors = {call.error for call in case.calls if call.error and call.node != refusal.node}
    symptom = masked(refusal.error or "")
    if symptom in map(masked, errors):
        return ""
    has_served = any(call.type == "ok" and call.node == refusal.node for call in case.calls)
    if len(answering) > 1 and not has_served:
        return f"and never served, unlike {joined(sorted(answering))}; if that is its role, set client_roles"
    when_healthy = {call.error for call in case.calls if call.error and call.call_ns < first_fault_ns}
    if symptom not in map(masked, when_healthy) and len(case.roster.names) > 2:
        return "an error that no other node gave, and none before the faults"
    return ""
