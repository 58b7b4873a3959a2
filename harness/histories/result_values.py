"""Decide whether an operation's result is data or a status.

A read that returns ``"timeout"`` has probably timed out, unless a client wrote that word. So the rule is: a value that
is written anywhere in the file is data. ``outcomes`` defines the statuses. ``f`` is the operation's function.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from harness.histories.fields import Fields
from harness.histories.outcomes import Outcome, is_flag, is_http_status, outcome_of
from harness.histories.status_fields import STATUS_FUNCTIONS, Record
from harness.histories.unknown_fields import MAX_STATUS_VALUES


class ResultValues:
    def __init__(
        self, fields: Fields, user_names: Mapping[str, str], written: set[Any], write_results: Iterable[Any]
    ) -> None:
        """``user_names``: the option ``--names``. ``write_results``: what each write of the file returned."""
        self._fields = fields
        self._user_names = user_names
        self._written = written
        numbers = [result for result in write_results if type(result) is int]
        self._writes_return_codes = _look_like_status_codes(numbers, written)

    def status_in(self, result: Any, f: str) -> Outcome | None:
        """The outcome that a result such as ``true`` or ``"timeout"`` stands for. None if the result is data."""
        if is_flag(result) and (f in STATUS_FUNCTIONS or f in ("acquire", "release")):
            return self._status_of_flag(result, f)
        if f in STATUS_FUNCTIONS and str(result) in self._user_names:
            return outcome_of(result, self._user_names)
        if isinstance(result, str) and result not in self._written and not result.isdecimal():
            return self._status_of_word(result, f)
        return None

    def _status_of_flag(self, flag: Any, f: str) -> Outcome | None:
        if flag:
            return "ok"
        if f == "cas":
            return "differed"
        return None if flag in self._written else "no"

    def _status_of_word(self, word: str, f: str) -> Outcome | None:
        if f == "cas" and word.lower() in ("false", "no"):
            return "differed"
        outcome = outcome_of(word, self._user_names)
        if f == "read" or f in STATUS_FUNCTIONS:
            return outcome
        # Other functions may return words that nobody wrote, so only a clear failure counts.
        return outcome if outcome in ("fail", "info") else None

    def status_in_record(self, row: Record, result: Any, f: str) -> Outcome | None:
        """Like ``status_in``, but a read's true or false is a status too if its value is in another field."""
        has_separate_value = f == "read" and self._fields.get(row, "value") is not None
        if has_separate_value and is_flag(result) and result not in self._written:
            return "ok" if result else "no"
        return self.status_in(result, f)

    def split_tag(self, result: Any) -> tuple[Outcome, Any]:
        """Split ``["ok", 5]``, as Erlang and Go return it. Any other result gets the tag "ok"."""
        if isinstance(result, tuple) and len(result) == 2:
            first, second = result
            tag = self.status_in(first, "read")  # as for a read: a word can be a status, and a flag cannot
            if tag:
                return tag, second
        return "ok", result

    def is_value(self, result: Any) -> bool:
        """Whether the result of a read is data, and not a status."""
        if is_flag(result):
            return result in self._written
        return result is not None and not self.status_in(result, "read")

    def may_be_unknown_status(self, result: Any, f: str, argument: Any) -> bool:
        """Whether a change returned something like -1 or "NACK", rather than a revision or a written value."""
        if isinstance(result, (int, float)):
            return result < 0 or (f == "write" and self._writes_return_codes)
        if isinstance(argument, tuple):
            return False  # it may return a part of [key, value]
        return result not in self._written and str(result) != str(argument)


def _look_like_status_codes(numbers: list[int], written: set[Any]) -> bool:
    """Status codes are few, and repeat. Revisions all differ, and previous values are among those ``written``."""
    distinct = set(numbers)
    if not 1 < len(distinct) <= MAX_STATUS_VALUES or distinct <= written:
        return False
    some_repeat = len(distinct) < len(numbers)
    like_http = 200 in distinct and all(map(is_http_status, distinct))
    return some_repeat or 0 in distinct or like_http
