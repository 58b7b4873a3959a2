"""Decides whether an operation's result is data or a status, in a history file that has no fixed format.

A value that a client writes anywhere in the file is data. Otherwise:

==================  ====================================  ====================================
result              of                                    means
==================  ====================================  ====================================
true                a change, an acquire or a release     it succeeded
false or "no"       a compare-and-set                     it found another value
false               another of these                      it did not succeed
"ok", "not found"   a read or a change                    that status (``outcomes.py``)
"timeout", "error"  any operation                         that status
-1, "NACK"          a change                              perhaps a status that we do not know
==================  ====================================  ====================================

The *changes* are the ``STATUS_FUNCTIONS``, such as write and delete, which return nothing but a status.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from harness.foreign.histories.events import is_literal
from harness.foreign.histories.fields import Fields
from harness.foreign.histories.outcomes import Outcome, is_flag, is_http_status, outcome_of
from harness.foreign.histories.status_fields import STATUS_FUNCTIONS, Record
from harness.foreign.histories.unknown_fields import MAX_STATUS_VALUES

_FLAG_FUNCTIONS = frozenset({*STATUS_FUNCTIONS, "acquire", "release"})
"""These return true or false for their success."""


class ResultValues:
    """``user_names`` is the option ``--names``. ``write_results`` is what each write of the file returned."""

    def __init__(
        self, fields: Fields, user_names: Mapping[str, str], written: set[Any], write_results: Iterable[Any]
    ) -> None:
        self._fields = fields
        self._user_names = user_names
        self._written = written
        numbers = [result for result in write_results if type(result) is int]
        self._writes_return_codes = _look_like_status_codes(numbers, written)

    def status_in(self, result: Any, function: str) -> Outcome | None:
        """The outcome that the result stands for. None if the result is data."""
        if is_literal(function):
            return None
        if is_flag(result) and function in _FLAG_FUNCTIONS:
            return self._status_of_flag(result, function)
        is_named_by_user = function in STATUS_FUNCTIONS and str(result) in self._user_names
        if is_named_by_user:
            return outcome_of(result, self._user_names)
        is_word = isinstance(result, str) and not result.isdecimal()
        if is_word and result not in self._written:
            return self._status_of_word(result, function)
        return None

    def _status_of_flag(self, flag: Any, function: str) -> Outcome | None:
        if flag:
            return "ok"
        if function == "cas":
            return "differed"
        if flag in self._written:  # the operation may have returned the previous value
            return None
        return "no"

    def _status_of_word(self, word: str, function: str) -> Outcome | None:
        if function == "cas" and word.lower() in ("false", "no"):
            return "differed"
        outcome = outcome_of(word, self._user_names)
        if function == "read" or function in STATUS_FUNCTIONS:
            return outcome
        # Other functions may return words that nobody wrote, so only a clear failure counts.
        return outcome if outcome in ("fail", "info") else None

    def status_in_record(self, row: Record, result: Any, function: str) -> Outcome | None:
        """Like ``status_in``, but it also understands a read such as ``{"value": 5, "result": true}``."""
        has_separate_value = function == "read" and self._fields.get(row, "value") is not None
        if has_separate_value and is_flag(result) and result not in self._written:
            return "ok" if result else "no"
        return self.status_in(result, function)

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

    def may_be_unknown_status(self, result: Any, function: str, argument: Any) -> bool:
        """Whether a change returned something like -1 or "NACK", rather than a revision or a written value."""
        if isinstance(result, (int, float)):
            is_status_code = function == "write" and self._writes_return_codes
            return result < 0 or is_status_code
        if isinstance(argument, tuple):
            return False  # it may return a part of [key, value]
        echoes_argument = str(result) == str(argument)
        return result not in self._written and not echoes_argument


def _look_like_status_codes(numbers: list[int], written: set[Any]) -> bool:
    """Status codes are few, and repeat. Revisions all differ, and previous values are among those ``written``."""
    distinct = set(numbers)
    if not 1 < len(distinct) <= MAX_STATUS_VALUES or distinct <= written:
        return False
    some_repeat = len(distinct) < len(numbers)
    like_http = 200 in distinct and all(map(is_http_status, distinct))
    return some_repeat or 0 in distinct or like_http
