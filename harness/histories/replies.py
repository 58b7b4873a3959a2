"""Determine the outcome and the result of an operation from a record of a custom format.

A record can state its outcome in several places: its type, its result (``"timeout"``), and fields for a status or an
error. The most specific statement wins. ``outcomes`` defines the outcomes, and ``fields`` the roles of the fields.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.events import FormatError, frozen
from harness.histories.fields import Fields
from harness.histories.outcomes import BY_SPECIFICITY, Outcome, is_flag, is_http_status, none_if_blank, outcome_of
from harness.histories.task import ReadTask
from harness.histories.unknown_fields import MAX_STATUS_VALUES, WRITES, ask_for_role

Record = Mapping[str, Any]
RETURN_STATUS = WRITES | {"delete", "cas"}
"""Functions that return a status and not a value."""


_MEANING_OF_FALSE: dict[tuple[str, str], Outcome] = {
    ("applied", "cas"): "differed",
    ("applied", "txn"): "fail",
    **{("applied", f): "no" for f in WRITES},
    ("found", "cas"): "differed",
    ("found", "read"): "missing",
}
"""The outcome that a false flag implies, keyed by (the flag's role, function). In other combinations it is ignored."""


class Reply(NamedTuple):
    type: str
    """ok, fail or info."""
    answer: Any = None
    """The result. None if the record has none, and UNKNOWN if it says that a read found no such key."""
    applied: bool | None = None
    """Whether a compare-and-set swapped."""
    seen: Any = UNKNOWN
    """The value that a compare-and-set found, or the length that an append returned."""


def _are_statuses(numbers: list[int], written: set[Any]) -> bool:
    """Whether the numbers that writes return look like status codes (few distinct ones).

    Otherwise they may be revisions or previous values.
    """
    distinct = set(numbers)
    if not 1 < len(distinct) <= MAX_STATUS_VALUES or distinct <= written:
        return False
    some_repeat = len(distinct) < len(numbers)
    like_http = 200 in distinct and all(map(is_http_status, distinct))
    return some_repeat or 0 in distinct or like_http


class ReplyParser:
    """Interprets replies.

    ``written`` holds all written values: a result among them is data, even if it looks like a status.
    """

    def __init__(self, fields: Fields, task: ReadTask, written: set[Any], write_results: Iterable[Any] = ()) -> None:
        self.fields = fields
        self.task = task
        self.written = written
        self.numbers_are_statuses = _are_statuses([result for result in write_results if type(result) is int], written)

    def parse(
        self, row: Record, f: str, argument: Any, line: int, stated: Outcome = "ok", result_field: str = ""
    ) -> Reply:
        """Interpret one record. Raises FormatError if its outcome is ambiguous.

        ``stated``: the outcome according to the event's type.
        ``result_field``: the field to read the result from, if not the default.
        """
        result_fields = self.fields.all("result")
        result_field = result_field or next((name for name in result_fields if row.get(name) is not None), "")
        tag, result = self._split_tag(frozen(row.get(result_field)))
        status = self._status_of_result(row, f, result)
        outcome = max([stated, tag, status or "ok", *self._outcomes(row, f, line)], key=BY_SPECIFICITY.index)
        lacks_status = f in RETURN_STATUS and status is None
        if outcome == "ok" and lacks_status and none_if_blank(result) not in (None, (), argument):
            self._expect_data(row, result_field, f, argument, result, line)

        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        if f == "cas" and outcome in ("ok", "missing", "differed"):
            applied = outcome == "ok" and self._swapped(row, argument, result, seen)
            return Reply("ok", applied=applied, seen=seen)
        if outcome == "missing" and f in ("read", "delete"):
            return Reply("ok", answer=UNKNOWN if f == "read" else None)
        if outcome != "ok":
            return self._unsuccessful(outcome, f, seen)
        if f == "append" and type(result) is int and result != argument and result_field in result_fields:
            seen = result  # the list's new length
        answer = None if status or f in RETURN_STATUS else result
        return Reply("ok", answer, seen=seen)

    def _split_tag(self, result: Any) -> tuple[Outcome, Any]:
        """Split ``["ok", 5]``, as Erlang and Go return it. Any other result gets the tag "ok"."""
        if isinstance(result, tuple) and len(result) == 2:
            first, second = result
            if tag := self.status_in(first, "read"):
                return tag, second
        return "ok", result

    def _status_of_result(self, row: Record, f: str, result: Any) -> Outcome | None:
        """Like ``status_in``, but a read's true or false is a status too if its value is in another field."""
        has_separate_value = f == "read" and self.fields.get(row, "value") is not None
        if has_separate_value and is_flag(result) and result not in self.written:
            return "ok" if result else "no"
        return self.status_in(result, f)

    def _swapped(self, row: Record, expected_and_new: Any, result: Any, seen: Any) -> bool:
        """Whether a compare-and-set with the outcome "ok" swapped, and did not merely run."""
        if is_flag(result) or self.fields.get(row, "applied") is not None:
            return True  # a false flag would have given another outcome
        # Some systems return the value before the swap, and others the value after it.
        return seen is UNKNOWN or seen in expected_and_new

    def is_value(self, result: Any) -> bool:
        """Whether the result of a read is data, and not a status."""
        if is_flag(result):
            return result in self.written
        return result is not None and not self.status_in(result, "read")

    def status_in(self, result: Any, f: str) -> Outcome | None:
        """The outcome that a result such as ``true`` or ``"timeout"`` stands for. None if the result is data."""
        if is_flag(result) and (f in RETURN_STATUS or f in ("acquire", "release")):
            if result:
                return "ok"
            if f == "cas":
                return "differed"
            return None if result in self.written else "no"
        if f in RETURN_STATUS and str(result) in self.task.names.own:
            return outcome_of(result, self.task.names.own)
        if not isinstance(result, str) or result in self.written or result.isdecimal():
            return None
        outcome = outcome_of(result, self.task.names.own)
        if f not in RETURN_STATUS and f != "read":
            return outcome if outcome in ("fail", "info") else None
        return "differed" if f == "cas" and result.lower() in ("false", "no") else outcome

    def _expect_data(self, row: Record, name: str, f: str, argument: Any, result: Any, line: int) -> None:
        """Raise FormatError unless a write returned a written value or a revision-like number.

        With any other result, it may have failed.
        """
        fields = self.fields
        if name in (*fields.all("applied"), *fields.all("seen"), *fields.all("ok")):
            return
        if f == "cas":
            echo = name in fields.all("value") and (isinstance(result, tuple) or result == argument[-1])
            if not echo and fields.get(row, "applied") is None:
                raise self.task.error(line, ask_for_role(name, result, ["applied", "seen"], required=True))
        elif isinstance(result, (int, float)):
            if result < 0 or (f == "write" and self.numbers_are_statuses):
                raise self._unknown_word(name, result, line)
        elif result not in self.written and str(result) != str(argument) and not isinstance(argument, tuple):
            raise self._unknown_word(name, result, line)

    def _outcome_of_error(self, error: Any) -> Outcome:
        """An error leaves the outcome unknown, unless its word is unambiguous or the user has defined it."""
        if not isinstance(error, str) or error.isdecimal():
            return "info"
        user_names = self.task.names.own
        meaning = outcome_of(error, user_names)
        if meaning and (meaning in ("ok", "missing", "differed") or error in user_names):
            return meaning
        return "info"

    def _outcome_of_status(self, word: Any, f: str) -> Outcome | None:
        """None for an unknown word. An HTTP error adds a note to the task."""
        meaning = outcome_of(word, self.task.names.own)
        if not meaning and self.task.names[str(word)] == f:  # the reply repeats the function
            return "ok"
        if is_http_status(word) and meaning == "info":
            self.task.note("an operation with an HTTP error status counts as one that may have happened")
        return meaning

    def _outcomes(self, row: Record, f: str, line: int) -> Iterator[Outcome]:
        """Yield the outcome that each error or status field of the record indicates."""
        fields = self.fields
        error_cells = (none_if_blank(row.get(name)) for name in fields.all("error"))
        errors = [error for error in error_cells if error]
        yield from map(self._outcome_of_error, errors)
        for role in ("ok", "applied", "found"):
            result_is_status = f in RETURN_STATUS and (role != "applied" or f == "cas")
            for name in fields.all(role):
                word = none_if_blank(row.get(name))
                also_holds_data = name in fields.all("result") or name in fields.all("value")
                if word is None or (also_holds_data and not result_is_status):
                    continue
                meaning = self._outcome_of_status(word, f)
                if meaning is None and not errors:
                    raise self._unknown_word(name, word, line)
                if role == "ok" or meaning != "no":
                    yield meaning or "info"
                elif not errors and (role, f) in _MEANING_OF_FALSE:
                    yield _MEANING_OF_FALSE[role, f]

    def _unknown_word(self, name: str, word: Any, line: int) -> FormatError:
        what = (
            f"{word!r} in the field {name!r} does not say whether the operation succeeded. Say what it means: "
            f"--names '{word}=ok', =fail (it did not happen), =info (it may have happened) or =differed (a "
            "compare-and-set found another value)"
        )
        if name not in (*self.fields.all("result"), *self.fields.all("value")):
            what += f". If the field is irrelevant: --fields ignore={name}"
        return self.task.error(line, what)

    def _unsuccessful(self, outcome: Outcome, f: str, seen: Any) -> Reply:
        """In doubt the reply is ``info``, which allows either effect and so cannot cause a false alarm.

        It can hide a violation, though. For a compare-and-set, ``task.unclear_cas`` therefore asks for a second check.
        """
        fails = self.task.fails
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
