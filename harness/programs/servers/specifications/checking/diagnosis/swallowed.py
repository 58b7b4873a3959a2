"""Finds a result that the client may have made up after an error, so that the service is not to blame."""

from collections.abc import Iterator

from harness.checkers.anomalies.mistake_kinds import LEAVES_STATE_ALONE, Kind
from harness.programs.servers.specifications.checking.diagnosis.mistake import Mistake
from harness.programs.servers.specifications.checking.diagnosis.timeline import Timeline, unanswered_copy
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.workloads.specified.values import error_of

SHORTEST_TIMEOUT_NS = 500_000_000
WORK_PER_DEAD_END = 1000
_DOUBT = (
    "The results also fit if {} got no answer, and a fault or a timeout has hit that call. "
    "Does the client catch errors and return a value? Let them through."
)
_WRONG_CALL = "the call with the wrong result"


def doubt_about(suspect: Invocation, wrong: Invocation) -> str:
    return _DOUBT.format(_WRONG_CALL if suspect is wrong else suspect)


def without_doubt_about_result(sentence: str) -> str:
    """For a violation whose wrong result is known to have come from a node."""
    return sentence.replace(f" {_DOUBT.format(_WRONG_CALL)}", "")


def swallowed_error(timeline: Timeline, mistake: Mistake) -> Invocation | None:
    """A disturbed call with a constant result, if the calls fit once those with that result count as unanswered."""
    for suspect in _with_constant_result(timeline, mistake):
        if _is_disturbed(timeline, suspect) and _fits_without_answer(timeline, suspect):
            return suspect
    return None


def _with_constant_result(timeline: Timeline, mistake: Mistake) -> Iterator[Invocation]:
    """Yield the suspect calls whose result looks like a default, such as None or an empty list.

    A result that looks like real data is left out, because any wrong query fits once it counts as unanswered.
    """
    wrong = timeline.wrong
    expected = timeline.dead_end.expected
    has_other_type = type(wrong.result) is not type(expected) and not error_of(expected)
    looks_made_up = not wrong.result or has_other_type or mistake.kind is Kind.UNEXPLAINED
    # A stale query is wrong only after it has been repeated for the whole time for recovery.
    if looks_made_up and not error_of(wrong.result) and not wrong.operation.stale:
        yield wrong
    if len(mistake.blamed) == 1 and not mistake.is_evident:
        yield from (call for call in mistake.blamed if not call.is_pending and not call.result)


def _is_disturbed(timeline: Timeline, call: Invocation) -> bool:
    if call.ret - call.call >= SHORTEST_TIMEOUT_NS:
        return True
    harmful = (fault for fault in timeline.all_faults if fault.kind not in LEAVES_STATE_ALONE)
    return any(fault.start <= call.ret and fault.end >= call.call for fault in harmful)


def _fits_without_answer(timeline: Timeline, suspect: Invocation) -> bool:
    def is_alike(call: Invocation) -> bool:
        return not call.is_pending and call.result == suspect.result and _is_disturbed(timeline, call)

    start = timeline.position_at(suspect.call - 1)
    calls = [*(step.invocation for step in timeline.past[start:]), *timeline.unplaced]
    doubted = [unanswered_copy(call) if is_alike(call) else call for call in calls]
    saved = timeline.runner.save(timeline.state_at(start))
    return timeline.first_misfit(saved, doubted, WORK_PER_DEAD_END) is None
