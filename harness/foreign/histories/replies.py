"""Determine the outcome and the result of an operation from a record of a custom format.

A record can state its outcome in several places::

    its type                                  {"type": "fail"}
    its result (``result_values``)            {"result": "timeout"}, {"result": ["ok", 5]}
    other fields (``status_fields``)          {"status": 404}, {"error": "no leader"}

If they disagree, the outcome that is lowest in this list wins (``BY_SPECIFICITY``), wherever it is stated::

    ok          it succeeded; also the outcome of a place that says nothing
    no          it did not succeed, and the record says no more
    info        it may have taken effect
    fail        it had no effect
    missing     it found no such key
    differed    a compare-and-set found another value

This module reduces the outcome to Jepsen's ok, fail or info. ``fields`` defines the roles of fields, such as "result"
and "seen". ``f`` is the operation's function. The ``STATUS_FUNCTIONS`` (writes, delete and cas) return no data.
"""

from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.foreign.histories.events import frozen, is_literal
from harness.foreign.histories.fields import Fields
from harness.foreign.histories.outcomes import BY_SPECIFICITY, Outcome, is_flag, none_if_blank
from harness.foreign.histories.result_values import ResultValues
from harness.foreign.histories.status_fields import STATUS_FUNCTIONS, Record, StatusFields
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import ask_for_role


class Reply(NamedTuple):
    type: str
    """ok, fail or info."""
    answer: Any = None
    """The result. None if the record has none, and UNKNOWN if it says that a read found no such key."""
    applied: bool | None = None
    """Whether a compare-and-set swapped."""
    seen: Any = UNKNOWN
    """The value that a compare-and-set found, or the length that an append returned."""


class ReplyParser:
    def __init__(self, fields: Fields, task: ReadTask, results: ResultValues) -> None:
        self.fields = fields
        self.task = task
        self._results = results
        self._statuses = StatusFields(fields, task)

    def parse(
        self, row: Record, f: str, argument: Any, line: int, type_outcome: Outcome = "ok", result_field: str = ""
    ) -> Reply:
        """Interpret one record. Raises FormatError if its outcome is ambiguous.

        ``type_outcome``: the outcome according to the event's type.
        ``result_field``: the field to read the result from, if not the default.
        """
        result_fields = self.fields.all("result")
        result_field = result_field or next((name for name in result_fields if row.get(name) is not None), "")
        result = frozen(row.get(result_field))
        tag_outcome: Outcome = "ok"
        if not is_literal(f):
            tag_outcome, result = self._results.split_tag(result)  # as in ["ok", 5]
        result_outcome = self._results.status_in_record(row, result, f)  # as in "timeout"
        result_is_data = result_outcome is None
        field_outcomes = self._statuses.outcomes(row, f, line)
        candidates: list[Outcome] = [type_outcome, tag_outcome, result_outcome or "ok", *field_outcomes]
        outcome = max(candidates, key=BY_SPECIFICITY.index)

        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        if outcome != "ok":
            return self._other_than_ok(outcome, f, seen)
        if f not in STATUS_FUNCTIONS:
            return Reply("ok", answer=result if result_is_data else None, seen=seen)

        if result_is_data:
            self._refuse_ambiguous_result(row, result_field, f, argument, result, line)
        if f == "cas":
            return Reply("ok", applied=self._swapped(row, argument, result, seen), seen=seen)
        is_new_length = f == "append" and type(result) is int and result != argument and result_field in result_fields
        return Reply("ok", seen=result if is_new_length else seen)

    def _refuse_ambiguous_result(self, row: Record, name: str, f: str, argument: Any, result: Any, line: int) -> None:
        """A change seems to have succeeded. Raise FormatError if its result, in field ``name``, may say otherwise."""
        fields = self.fields
        is_empty_or_echo = none_if_blank(result) in (None, (), argument)
        if is_empty_or_echo:
            return
        if name in (*fields.all("applied"), *fields.all("seen"), *fields.all("ok")):
            return  # the field's second role has explained it
        if f == "cas":
            # In the value field, [expected, new] or the new value only repeats the request.
            repeats_request = name in fields.all("value") and (isinstance(result, tuple) or result == argument[-1])
            if not repeats_request and fields.get(row, "applied") is None:
                raise self.task.error(line, ask_for_role(name, result, ["applied", "seen"], required=True))
        elif self._results.may_be_unknown_status(result, f, argument):
            raise self._statuses.unknown_word_error(name, result, line)

    def _swapped(self, row: Record, expected_and_new: Any, result: Any, seen: Any) -> bool:
        """Whether a compare-and-set with the outcome "ok" swapped, and did not merely run."""
        if is_flag(result) or self.fields.get(row, "applied") is not None:
            return True  # a false flag would have given another outcome
        # Some systems return the value before the swap, and others the value after it.
        return seen is UNKNOWN or seen in expected_and_new

    def _other_than_ok(self, outcome: Outcome, f: str, seen: Any) -> Reply:
        """An operation that found no key or another value has still observed the state, so Jepsen calls it ``ok``."""
        if f == "cas" and outcome in ("missing", "differed"):
            return Reply("ok", applied=False, seen=seen)
        if f == "read" and outcome == "missing":
            return Reply("ok", answer=UNKNOWN)
        if f == "delete" and outcome == "missing":
            return Reply("ok")
        return self._unsuccessful(outcome, f, seen)

    def _unsuccessful(self, outcome: Outcome, f: str, seen: Any) -> Reply:
        """In doubt the reply is ``info``, which allows either effect and so cannot cause a false alarm.

        It can hide a violation, though. For a compare-and-set, ``task.unclear_cas`` therefore asks for a second check.
        """
        fails = self.task.fails  # the option --fails decides the outcome "no", which says only "did not succeed"
        if outcome == "fail" or (outcome == "no" and fails == "did-not-happen"):
            return Reply("fail", seen=seen)
        if outcome == "no" and f == "cas":
            if fails == "differed":
                return Reply("ok", applied=False, seen=seen)
            self.task.unclear_cas = fails is None
        if outcome != "info":
            self.task.note(
                "an operation that did not succeed counts as one that may have happened (if such operations have no "
                "effect, pass --fails did-not-happen)"
            )
        return Reply("info")
