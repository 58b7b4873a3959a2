"""Determine the outcome and the result of an operation from a record of a custom format."""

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


class Reply(NamedTuple):
    type: str
    """ok, fail or info."""
    answer: Any = None
    applied: bool | None = None
    seen: Any = UNKNOWN


def _are_statuses(numbers: list[int], written: set[Any]) -> bool:
    """Whether the numbers that writes return look like status codes (few distinct ones),
    not revisions or previous values."""
    distinct = set(numbers)
    if not 1 < len(distinct) <= MAX_STATUS_VALUES or distinct <= written:
        return False
    some_repeat = len(distinct) < len(numbers)
    like_http = 200 in distinct and all(map(is_http_status, distinct))
    return some_repeat or 0 in distinct or like_http


class ReplyParser:
    """Interprets replies. ``written`` holds all written values: a result among them is data,
    even if it looks like a status."""

    def __init__(self, fields: Fields, task: ReadTask, written: set[Any], write_results: Iterable[Any] = ()) -> None:
        self.fields = fields
        self.task = task
        self.written = written
        self.numbers_are_statuses = _are_statuses([result for result in write_results if type(result) is int], written)

    def parse(self, row: Record, f: str, argument: Any, line: int, stated: Outcome = "ok", name: str = "") -> Reply:
        """Interpret one record. Raises FormatError if its outcome is ambiguous.

        ``stated``: the outcome according to the event's type.
        ``name``: the field to read the result from, if not the default.
        """
        name = name or next((name for name in self.fields.all("result") if row.get(name) is not None), "")
        result = frozen(row.get(name))
        if isinstance(result, tuple) and len(result) == 2:  # perhaps ["ok", 5], as Erlang and Go return it
            first, second = result
            if tag := self.status_in(first, "read"):
                stated = max(stated, tag, key=BY_SPECIFICITY.index)
                result = second
        status = self.status_in(result, f)
        has_separate_value = f == "read" and self.fields.get(row, "value") is not None
        if has_separate_value and is_flag(result) and result not in self.written:
            status = "ok" if result else "no"
        outcome = max([stated, status or "ok", *self._outcomes(row, f, line)], key=BY_SPECIFICITY.index)
        lacks_status = f in RETURN_STATUS and status is None
        if outcome == "ok" and lacks_status and none_if_blank(result) not in (None, (), argument):
            self._expect_data(row, name, f, argument, result, line)
        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        if f == "cas" and outcome in ("ok", "missing", "differed"):
            explicit = is_flag(result) or self.fields.get(row, "applied") is not None
            applied = outcome == "ok" and (seen is UNKNOWN or explicit or seen in argument)
            return Reply("ok", applied=applied, seen=seen)
        if outcome == "missing" and f in ("read", "delete"):
            return Reply("ok", UNKNOWN if f == "read" else None)
        if outcome != "ok":
            return self._unsuccessful(outcome, f, seen)
        if f == "append" and type(result) is int and result != argument and name in self.fields.all("result"):
            seen = result  # the list's new length
        answer = None if status or f in RETURN_STATUS else result
        return Reply("ok", answer, seen=seen)

    def is_value(self, result: Any) -> bool:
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
        """Raise FormatError unless a write returned a written value or a revision-like number,
        since it may have failed."""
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

    def _outcomes(self, row: Record, f: str, line: int) -> Iterator[Outcome]:
        """Yield the outcome that each error or status field of the record indicates."""
        user_names = self.task.names.own
        fields = self.fields
        error_cells = (none_if_blank(row.get(name)) for name in fields.all("error"))
        errors = [error for error in error_cells if error]
        yield from map(self._outcome_of_error, errors)
        for role in ("ok", "applied", "found"):
            result_is_status = f in RETURN_STATUS and (role != "applied" or f == "cas")
            for name in fields.all(role):
                word = none_if_blank(row.get(name))
                shared = name in fields.all("result") or name in fields.all("value")
                if word is None or (shared and not result_is_status):
                    continue
                meaning = outcome_of(word, user_names)
                if not meaning and self.task.names[str(word)] == f:  # the reply repeats the function
                    meaning = "ok"
                if meaning is None and not errors:
                    raise self._unknown_word(name, word, line)
                if is_http_status(word) and meaning == "info":
                    self.task.note("an operation with an HTTP error status counts as one that may have happened")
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


_MEANING_OF_FALSE: dict[tuple[str, str], Outcome] = {
    ("applied", "cas"): "differed",
    ("applied", "txn"): "fail",
    **{("applied", f): "no" for f in WRITES},
    ("found", "cas"): "differed",
    ("found", "read"): "missing",
}
"""The outcome that a false flag implies, keyed by (the flag's role, function). In other combinations it is ignored."""
