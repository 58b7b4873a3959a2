"""Apply a completion to its operation.

It supplies the value read, the outcome of a compare-and-set, or the steps of a transaction.
"""

from collections.abc import Callable
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value
from harness.checkers.linearizability.registers import READS, is_transaction
from harness.foreign.histories.events import Event, NeedsGeneralReader, Nothing, is_literal

ECHOING_FUNCTIONS = frozenset({"write", "delete", "add", "enqueue", "append", "cas", "inc", "dec"})
"""Functions whose completion repeats the request. For all others, its value is the result."""


def apply_completion(
    op: Op, event: Event, nothing: Nothing, completed_value: bool, note: Callable[[str], None], regular: bool = False
) -> str:
    """Store a completion's result in its operation. Returns an error message if the two do not match.

    ``nothing``: what a read of nil means. ``note``: called with a remark for the user.
    ``completed_value``: a completion's value overrides the invocation's, as in Jepsen. ``regular``: a fast-path parser
    read the event, so a value that differs from the invocation's raises NeedsGeneralReader (it may be a status code).
    """
    value = event.value
    op.result = _result(op, event, nil_is_unknown=nothing == "unknown")
    if op.f == "txn":
        return step_mismatch(op.value, value)
    must_echo = op.f in ECHOING_FUNCTIONS and op.f not in ("inc", "dec")  # a counter may return its value instead
    if must_echo and value not in (None, ()) and value != op.value:
        _apply_differing_value(op, value, completed_value, note, regular)
    return ""


def _result(op: Op, event: Event, *, nil_is_unknown: bool) -> Any:
    """The result in the form that the models expect. A mere echo of the argument or the key becomes None."""
    f = op.f
    value = event.value
    if is_literal(f):
        return value
    if f == "read":
        has_steps = op.value is not None
        return nil_reads_as_unknown(value) if nil_is_unknown and (value is None or has_steps) else value
    if f == "txn":
        return nil_reads_as_unknown(value) if nil_is_unknown and value is not None else value
    if f == "cas":
        swapped = event.applied is not False
        found = None if swapped else event.seen
        return swapped, found
    if f in ("inc", "dec"):
        return None if value == op.value else value
    if f == "append" and isinstance(event.seen, int):
        return event.seen  # the list's new length
    if f in ECHOING_FUNCTIONS:
        return None
    if f == "drain" and not isinstance(value, (tuple, frozenset, type(None))):
        # A keyword such as :exhausted means that each value was returned by its own dequeue.
        value = () if str(value).startswith(":") else (value,)
    return None if value == op.key else value


def _apply_differing_value(
    op: Op, value: Any, completed_value: bool, note: Callable[[str], None], regular: bool
) -> None:
    """Handle a completion that should echo its invocation's value, but has another one."""
    is_pair = isinstance(value, tuple) and len(value) == 2
    if op.value is None:
        op.value = value
    elif completed_value and (op.f != "cas" or is_pair):
        version_filled_in = is_pair and op.value == (None, value[1])  # [version value]
        if not version_filled_in:
            note(f"{op.f} {show_value(op.value)} completes as {show_value(value)}; the completion's value is used")
        op.value = value
    elif regular:
        raise NeedsGeneralReader


def step_mismatch(asked: Any, answered: Any) -> str:
    """Describe how a transaction's returned steps differ from the requested ones (function, key or written value).

    Returns "" if they do not.
    """
    if not asked or not answered or not is_transaction(asked) or not is_transaction(answered):
        return ""
    if len(asked) != len(answered):
        return f"{len(asked)} steps were requested, but {len(answered)} were returned"
    for requested, returned in zip(asked, answered, strict=True):
        if requested != returned and not _answers_step(requested, returned):
            return f"the request has the step {show_value(requested)}, but the reply has {show_value(returned)}"
    return ""


def _answers_step(requested: tuple[Any, ...], returned: tuple[Any, ...]) -> bool:
    f, key = requested[:2]
    returned_f, returned_key = returned[:2]
    if key != returned_key or (f in READS) != (returned_f in READS):
        return False
    return f in READS or _normalized_step(requested) == _normalized_step(returned)


def _normalized_step(step: tuple[Any, ...]) -> tuple[Any, ...]:
    """Normalise the function, so that ``:w`` equals ``write``."""
    f, *arguments = step
    initial = str(f).removeprefix(":")[:1]
    return initial, *arguments


def nil_reads_as_unknown(steps: Any) -> Any:
    """A transaction's steps, with reads of nil treated as unknown."""
    if not isinstance(steps, tuple):
        return UNKNOWN if steps is None else steps
    return tuple(map(_nil_read_as_unknown, steps))


def _nil_read_as_unknown(step: Any) -> Any:
    if isinstance(step, tuple) and len(step) == 3:
        f, key, value = step
        if value is None and f in READS:
            return f, key, UNKNOWN
    return step
