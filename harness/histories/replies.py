"""How an operation in a home-made record ended, and what it returned. The same for events and for whole operations."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.certainty import WRITES, question
from harness.histories.events import FormatError, frozen
from harness.histories.fields import Fields
from harness.histories.outcomes import RANKED, Outcome, is_flag, is_http_status, outcome_of, present
from harness.histories.task import Task

Record = Mapping[str, Any]
NO_ANSWER = WRITES | {"delete", "cas"}
"""Functions that return a status and not a value."""


class Reply(NamedTuple):
    type: str
    """ok, fail or info."""
    answer: Any = None
    applied: bool | None = None
    seen: Any = UNKNOWN


class Replies:
    """``written``: the values that the history writes. A result among them is data, even if it looks like a status."""

    def __init__(self, fields: Fields, task: Task, written: set[Any]) -> None:
        self.fields, self.task, self.written = fields, task, written

    def of(self, row: Record, f: str, asked: Any, line: int, stated: Outcome = "ok") -> Reply:
        """``stated``: what the type of the event says. Raises FormatError if the outcome is not certain."""
        result = frozen(self.fields.get(row, "result"))
        status = self.status_in(result, f)
        if status is None and f in NO_ANSWER and result is not None and stated == "ok":
            self._expect_data(row, f, asked, result, line)
        said = [stated, *([status] if status else []), *self._outcomes(row, f, line)]
        outcome = max(said, key=RANKED.index)
        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        if f == "cas" and outcome in ("ok", "missing", "differed"):
            swapped = outcome == "ok" and (seen is UNKNOWN or self._says_applied(row, result) or seen in asked)
            return Reply("ok", None, swapped, seen)
        if outcome == "missing" and f in ("read", "delete"):
            return Reply("ok", UNKNOWN if f == "read" else None)
        if outcome != "ok":
            return self._unsuccessful(outcome, f, seen)
        if f == "append" and type(result) is int and result != asked:
            seen = result
        return Reply("ok", None if status or f in NO_ANSWER else result, None, seen)

    def status_in(self, result: Any, f: str) -> Outcome | None:
        """The outcome that a result states instead of a value."""
        if is_flag(result) and f in NO_ANSWER:
            return "ok" if result else "differed" if f == "cas" else None if result in self.written else "no"
        if not isinstance(result, str) or result in self.written or result.isdecimal():
            return None
        outcome = outcome_of(result, self.task.names.own)
        if f not in NO_ANSWER and f != "read":
            return outcome if outcome in ("fail", "info") else None
        return "differed" if f == "cas" and result.lower() in ("false", "no") else outcome

    def _says_applied(self, row: Record, result: Any) -> bool:
        return is_flag(result) or self.fields.get(row, "applied") is not None

    def _expect_data(self, row: Record, f: str, asked: Any, result: Any, line: int) -> None:
        """A write may return its value, the previous one, or a number such as a revision. All else may be a failure."""
        name = next(name for name in self.fields.all("result") if row.get(name) is not None)
        if present(result) is None or result in ((), asked):
            return
        if f == "cas":
            if name not in (*self.fields.all("applied"), *self.fields.all("seen"), *self.fields.all("ok")) and (
                self.fields.get(row, "applied") is None
            ):
                raise FormatError(self.task.path, line, question(name, result, ["applied", "seen"], keep=True))
        elif result not in self.written and not (isinstance(result, (int, float)) and result >= 0):
            raise self._unknown_word(name, result, line)

    def _outcomes(self, row: Record, f: str, line: int) -> Iterator[Outcome]:
        """What each status field says."""
        own, fields = self.task.names.own, self.fields
        errors = [error for name in fields.all("error") if (error := present(row.get(name)))]
        for error in errors:
            meaning = outcome_of(error, own) if isinstance(error, str) and not error.isdecimal() else None
            yield meaning if meaning in ("ok", "missing", "differed") or (meaning and error in own) else "info"
        for role in ("ok", "applied", "found"):
            for name in fields.all(role):
                word = present(row.get(name))
                if word is None or (name in fields.all("result") and f not in NO_ANSWER):
                    continue
                meaning = outcome_of(word, own) or ("ok" if self.task.names[str(word)] == f else None)
                if meaning is None and not errors:
                    raise self._unknown_word(name, word, line)
                if is_http_status(word) and meaning == "info":
                    self.task.note("an operation with an HTTP error status counts as one that may have happened")
                if role == "ok" or meaning != "no":
                    yield meaning or "info"
                elif not errors and (role, f) in _FALSE:
                    yield _FALSE[role, f]

    def _unknown_word(self, name: str, word: Any, line: int) -> FormatError:
        what = (
            f"{word!r} in the field {name!r} does not say whether the operation succeeded. Say what it means: "
            f"--names '{word}=ok', =fail (it did not happen), =info (it may have happened) or =differed (a "
            f"compare-and-set found another value). If the field is irrelevant: --fields ignore={name}"
        )
        return FormatError(self.task.path, line, what)

    def _unsuccessful(self, outcome: Outcome, f: str, seen: Any) -> Reply:
        fails = self.task.fails
        if outcome == "fail" or (outcome == "no" and fails == "did-not-happen"):
            return Reply("fail", seen=seen)
        if outcome == "no" and f == "cas":
            if fails == "differed":
                return Reply("ok", None, False, seen)
            self.task.unclear_cas = fails is None
        if outcome != "info":
            self.task.note(
                "an operation that did not succeed counts as one that may have happened (--fails did-not-happen: it did not)"
            )
        return Reply("info")


_FALSE: dict[tuple[str, str], Outcome] = {
    ("applied", "cas"): "differed",
    ("applied", "write"): "no",
    ("found", "cas"): "differed",
    ("found", "read"): "missing",
}
"""(role of a flag, function) -> what it means if the flag is false. Elsewhere it means nothing."""
