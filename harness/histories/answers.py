"""Apply a completion to its operation: the value read, the outcome of a compare-and-set, or the steps of a transaction."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value
from harness.histories.events import READS, Event, Nothing, is_transaction
from harness.histories.irregular import Irregular

ECHOES = frozenset({"write", "delete", "add", "enqueue", "append", "cas", "inc", "dec"})
"""Functions whose completion repeats the request. For all others, its value is the result."""


def take_answer(
    op: Op, event: Event, nothing: Nothing, completed_value: bool, note: Callable[[str], None], regular: bool = False
) -> str:
    """Store a completion's result in its operation. Returns an error message if it does not fit.

    ``completed_value``: a completion's value overrides the invocation's, as in Jepsen. ``regular``: the event came from a
    fast path, so a different value raises Irregular, because it may be a status.
    """
    f, value = op.f, event.value
    if f == "read":
        op.result = UNKNOWN if value is None and nothing == "unknown" else value
        if op.value is not None and nothing == "unknown":
            op.result = loose(value)
        return ""
    if f == "txn":
        wrong = other_steps(op.value, value)
        op.result = loose(value) if nothing == "unknown" and value is not None else value
        return wrong
    if f == "drain" and not isinstance(value, (tuple, frozenset, type(None))):
        value = (
            () if str(value).startswith(":") else (value,)
        )  # :exhausted, when each value was returned by its own dequeue
    if f not in ECHOES:
        op.result = None if op.key is not None and value == op.key else value
        return ""
    if f == "cas":
        op.result = (False, event.seen) if event.applied is False else (True, None)
    elif f == "append":
        op.result = event.seen if isinstance(event.seen, int) else None
    elif f in ("inc", "dec"):
        op.result = None if value == op.value else value
        return ""
    else:
        op.result = None
    if value in (None, ()) or value == op.value:
        return ""
    if op.value is None:
        op.value = value
    elif completed_value and (f != "cas" or (isinstance(value, tuple) and len(value) == 2)):
        told_late = isinstance(value, tuple) and len(value) == 2 and op.value == (None, value[1])  # [version value]
        if not told_late:
            note(f"{f} {show_value(op.value)} completes as {show_value(value)}; the completion's value is used")
        op.value = value
    elif regular:
        raise Irregular
    return ""


def other_steps(asked: Any, answered: Any) -> str:
    """How a transaction's completed steps differ from the requested ones in function, key or written value, if they do."""
    if not asked or not answered or not is_transaction(asked) or not is_transaction(answered):
        return ""
    if len(asked) != len(answered):
        return f"{len(asked)} steps were requested, but {len(answered)} were returned"
    for one, other in zip(asked, answered, strict=True):
        reads = one[0] in READS
        if (
            one[1] != other[1]
            or reads != (other[0] in READS)
            or (not reads and one != other and _plain(one) != _plain(other))
        ):
            return f"the request has the step {show_value(one)}, but the reply has {show_value(other)}"
    return ""


def _plain(step: tuple[Any, ...]) -> tuple[Any, ...]:
    """Normalise the function, so that ``:w`` equals ``write``."""
    return (str(step[0]).removeprefix(":")[:1], *step[1:])


def loose(steps: Any) -> Any:
    """A transaction's steps, with reads of nil treated as unknown."""
    if not isinstance(steps, tuple):
        return UNKNOWN if steps is None else steps
    return tuple(
        (step[0], step[1], UNKNOWN)
        if isinstance(step, tuple) and len(step) == 3 and step[2] is None and step[0] in READS
        else step
        for step in steps
    )
