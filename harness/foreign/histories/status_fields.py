"""Read the outcomes that a record states in its fields for errors, statuses and flags.

``outcomes`` defines the outcomes, and ``fields`` the roles. ``f`` is the operation's function. For example::

    role      record                              outcome
    error     {"error": "no leader"}              info
    ok        {"status": 404}                     missing
    applied   {"op": "cas", "swapped": false}     differed
    found     {"op": "get", "exists": false}      missing
"""

from collections.abc import Iterator, Mapping
from typing import Any

from harness.foreign.histories.events import FormatError
from harness.foreign.histories.fields import Fields
from harness.foreign.histories.outcomes import Outcome, is_http_status, none_if_blank, outcome_of
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import WRITES

Record = Mapping[str, Any]
STATUS_FUNCTIONS = WRITES | {"delete", "cas"}
"""Functions that return a status and not a value."""
_MEANING_OF_FALSE: dict[tuple[str, str], Outcome] = {
    ("applied", "cas"): "differed",
    ("applied", "txn"): "fail",
    **{("applied", f): "no" for f in WRITES},
    ("found", "cas"): "differed",
    ("found", "read"): "missing",
}
"""The outcome that a false flag implies, keyed by (the flag's role, function). In other combinations it is ignored."""


class StatusFields:
    def __init__(self, fields: Fields, task: ReadTask) -> None:
        self._fields = fields
        self._task = task

    def outcomes(self, row: Record, f: str, line: int) -> Iterator[Outcome]:
        """Yield the outcome of each field that is set. Raises FormatError for a word of unknown meaning.

        An error explains both an unknown word and a false flag, so with one, neither says anything definite.
        """
        error_cells = (none_if_blank(row.get(name)) for name in self._fields.all("error"))
        errors = [error for error in error_cells if error]
        yield from map(self._outcome_of_error, errors)
        for role in ("ok", "applied", "found"):
            for name in self._fields.all(role):
                word = none_if_blank(row.get(name))
                if word is None or self._holds_data(name, role, f):
                    continue
                outcome = self._outcome_of_status(word, f)
                if outcome is None and not errors:
                    raise self.unknown_word_error(name, word, line)
                is_false_flag = role != "ok" and outcome == "no"
                if not is_false_flag:
                    yield outcome or "info"
                elif not errors and (role, f) in _MEANING_OF_FALSE:
                    yield _MEANING_OF_FALSE[role, f]

    def _holds_data(self, name: str, role: str, f: str) -> bool:
        """One field may hold a status for writes and the value for reads, so the function decides."""
        returns_status = f == "cas" if role == "applied" else f in STATUS_FUNCTIONS
        return not returns_status and self._has_data_role(name)

    def _has_data_role(self, name: str) -> bool:
        return name in self._fields.all("result") or name in self._fields.all("value")

    def _outcome_of_error(self, error: Any) -> Outcome:
        """An error leaves the outcome unknown, unless its word is unambiguous or the user has defined it."""
        if not isinstance(error, str) or error.isdecimal():
            return "info"
        user_names = self._task.names.own
        outcome = outcome_of(error, user_names)
        if outcome and (outcome in ("ok", "missing", "differed") or error in user_names):
            return outcome
        return "info"

    def _outcome_of_status(self, word: Any, f: str) -> Outcome | None:
        """None for an unknown word. An HTTP error adds a note to the task."""
        outcome = outcome_of(word, self._task.names.own)
        if not outcome and self._task.names[str(word)] == f:  # the reply repeats the function
            return "ok"
        if is_http_status(word) and outcome == "info":
            self._task.note("an operation with an HTTP error status counts as one that may have happened")
        return outcome

    def unknown_word_error(self, name: str, word: Any, line: int) -> FormatError:
        what = (
            f"{word!r} in the field {name!r} does not say whether the operation succeeded. Say what it means: "
            f"--names '{word}=ok', =fail (it did not happen), =info (it may have happened) or =differed (a "
            "compare-and-set found another value)"
        )
        if not self._has_data_role(name):
            what += f". If the field is irrelevant: --fields ignore={name}"
        return self._task.error(line, what)
