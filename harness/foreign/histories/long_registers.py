"""The fast path for long histories of read/write registers: numeric columns instead of one object per operation.

It either passes the history or names a key that violates linearizability, which the general path then explains. For
anything unusual (faults, mismatched replies, contradictory orders) it returns None, and the general path reads the file
again.

The check itself is ``zones``, Gibbons and Korach's algorithm for registers whose written values are unique.
"""

from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.linearizability.history import History
from harness.checkers.linearizability.models import Register
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.zones import NEVER, ambiguous, check_columns
from harness.foreign.histories.keys import values_have_keys
from harness.foreign.histories.reader import KEYS_IN_VALUES, Stream, peek
from harness.foreign.histories.register_columns import EventTable, OperationTable, Unsupported
from harness.foreign.histories.text_file import HEAD_BYTES
from harness.record.results import CheckResult, Coverage


class IllegalKey(NamedTuple):
    part: History
    """The operations on one illegal key."""
    counts: dict[str, Any]
    coverage: Coverage | None = None


def check_registers(stream: Stream, init: Any, *, guessed: bool) -> CheckResult | IllegalKey | None:
    """PASS for a legal register history, ``IllegalKey`` for an illegal one, or None if the general path is needed.

    ``init``: the initial value of every key. ``guessed``: the user did not name the model.
    """
    first_file = stream.stored.parts[0]
    if len(first_file.head) < HEAD_BYTES:
        return None  # the whole file fits in the sample for format detection, so the general path is fast enough
    try:
        return _check(stream, init, guessed)
    except Unsupported, TypeError, ValueError, OverflowError:
        return None  # also if a process or time is not a 64-bit integer; the general path reports real errors


def _read_events(stream: Stream) -> tuple[EventTable, list[str]]:
    """All events as columns, and the notes that tell the user how the file was interpreted."""
    first_events, blocks = peek(stream.blocks())
    # Jepsen puts the key into the value, as [key, value]. The user can say so; otherwise the first events decide.
    user_key_field = stream.given.key_field
    keys_detected = user_key_field is None and values_have_keys(first_events)
    table = EventTable(keys_in_values=user_key_field == "value" or keys_detected, by_time=stream.task.clock == "time")
    for block in blocks:
        if block.events:
            table.add(block.events)
    notes = list(stream.task.notes)
    if keys_detected:
        notes.append(KEYS_IN_VALUES)
    return table, notes


def _check(stream: Stream, init: Any, guessed: bool) -> CheckResult | IllegalKey | None:
    table, notes = _read_events(stream)
    operations = OperationTable(table, init)
    columns = operations.zones_input()
    counts = operations.counts()
    meaning_of_fail = stream.given.fails or stream.format.fails  # the option --fails, or the format's convention
    if counts["failed"] and meaning_of_fail != "did-not-happen":
        return None  # a failed operation may have happened after all
    if len(ambiguous(columns)):
        return None  # a value was written twice, so a read does not identify its write
    answered = int((columns.ret < NEVER).sum())
    coverage = Coverage(answered, counts["operations"], "operations")
    finding = check_columns(columns).finding
    if finding is not None:
        part = operations.history_of_key(finding.key)
        part.notes = notes
        part.times_are_ns = table.by_time and stream.task.in_ns
        return IllegalKey(part, counts, coverage)
    sentence = f"{counts['operations']} operations have a legal order (zones)"
    if guessed:
        counts["model_guessed"] = True
    result = Result(True, sentence, "zones", stats=counts)
    checked = to_check_result(result, History([], notes=notes), Register(init))
    return replace(checked, coverage=coverage)
