"""Finds the errors of a single client that a healthy service does not explain.

Followers refuse calls, and a service may need time to start. So an error counts only if its operation never succeeded,
or if a node that is serving keeps causing it. Timeouts are left to the search, which reports a service that hangs.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from harness.checkers.calls import Call
from harness.programs.clients.follower_errors import declines, is_starting
from harness.programs.servers.specifications.description import Operation
from harness.programs.servers.specifications.preflight.comparison import Step
from harness.record.rows import NO_CONNECTION, TIMED_OUT
from harness.workloads.answers import is_unreadable
from harness.workloads.specified.calls import operation_name
from harness.workloads.specified.values import error_of

REPEATS = 3
WRONG_PARAMETERS = re.compile(r"^TypeError: .*\(\) (missing \d+ required|takes .*argument|got .*argument)")
UNREACHABLE = re.compile(r"timed? ?out|refused\b.*connect|connect\w* ?refused|NotConnected", re.IGNORECASE)
PROGRAMMING_ERRORS = ("TypeError", "AttributeError", "NameError", "UnboundLocalError", "NotImplementedError")


def error_class(call: Call) -> str:
    return str(call.error).partition(":")[0]


def _may_be_healthy(error: str) -> bool:
    if error.startswith(PROGRAMMING_ERRORS) or is_unreadable(error):
        return False
    is_unreachable = error == TIMED_OUT or error.startswith(NO_CONNECTION) or bool(UNREACHABLE.search(error))
    return is_unreachable or is_starting(error) or declines(Exception(error))


def repeated_failures(calls: Sequence[Call]) -> Iterator[list[Call]]:
    """Groups of calls of one operation that have failed with the same class of error."""
    served = {call.f for call in calls if call.type == "ok"}
    is_serving: dict[int, bool] = {}
    groups: dict[tuple[str, str], list[Call]] = defaultdict(list)
    for call in calls:
        has_failed = call.type != "ok" and call.error is not None
        is_suspect = call.f not in served or is_serving.get(call.node, False)
        if has_failed and is_suspect and not _may_be_healthy(str(call.error)):
            groups[call.f, error_class(call)].append(call)
        is_serving[call.node] = call.type == "ok"
    return (group for group in groups.values() if len(group) >= REPEATS)


def are_answers(refused: Sequence[Step], steps: Sequence[Step]) -> bool:
    """Whether the service refuses just those calls to which the specification says no."""
    if len(refused) < REPEATS or any(step.changes_state for step in refused):
        return False
    answers = {repr(step.applied.expected) for step in refused}
    answered = (step for step in steps if step.call.type == "ok" and step.call.f == refused[0].call.f)
    served_answers = {repr(step.applied.expected) for step in answered}
    return bool(served_answers) and answers.isdisjoint(served_answers)


def advice_on(operation: Operation, failed: Sequence[Call], step: Step | None, calls: Sequence[Call]) -> str:
    """``step``: one of the ``failed`` calls, if the specification's answer to it is known."""
    call = failed[0]
    name = error_class(call)
    if WRONG_PARAMETERS.search(str(call.error)):
        parameters = ", ".join(["self", *(parameter.name for parameter in operation.parameters)])
        return f"the parameters do not fit. The client needs {operation_name(call.f)}({parameters})."
    if name in PROGRAMMING_ERRORS or is_unreadable(call.error):
        return "a bug in the client's method."
    if step is not None and (expected := error_of(step.applied.expected)):
        return f"the client raises {name} for an answer of the service. Raise {expected} instead."
    if call.type == "fail":
        return (
            "the client raises Refused for an answer of the service. Refused means that the service could not take "
            "the call, and is never checked. Return what the specification returns."
        )
    if not any(one.type == "ok" and one.f == call.f for one in calls):
        return (
            f"no call of {operation.name} has succeeded, so the request or the handling of its reply is wrong. "
            "If the service only needs more time to start, define ready() in the system."
        )
    return (
        f"{name} is an answer of the service, but counts as an unknown outcome. Catch it in the client and return what "
        "the specification returns, or raise an exception of your own in both, and declare it with raises=."
    )
