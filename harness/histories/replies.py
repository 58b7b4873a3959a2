"""How an operation in a home-made record ended, and what it returned. The same for events and for whole operations."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.certainty import FEW, WRITES, question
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


def _are_statuses(numbers: list[int], written: set[Any]) -> bool:
    """Whether the numbers that writes return divide them into a few groups, unlike revisions or previous values."""
    distinct = set(numbers)
    if not 1 < len(distinct) <= FEW or distinct <= written:
        return False
    return len(distinct) < len(numbers) or 0 in distinct or (200 in distinct and all(map(is_http_status, distinct)))


class Replies:
    """``written``: the values that the history writes. A result among them is data, even if it looks like a status."""

    def __init__(self, fields: Fields, task: Task, written: set[Any], write_results: Iterable[Any] = ()) -> None:
        self.fields, self.task, self.written = fields, task, written
        self.numbers_are_statuses = _are_statuses([one for one in write_results if type(one) is int], written)

    def of(self, row: Record, f: str, asked: Any, line: int, stated: Outcome = "ok", name: str = "") -> Reply:
        """``stated``: what the type of the event says. ``name``: the field that holds the result, if it has another role.

        Raises FormatError if the outcome is not certain.
        """
        name = name or next((name for name in self.fields.all("result") if row.get(name) is not None), "")
        result = frozen(row.get(name))
        if isinstance(result, tuple) and len(result) == 2 and (tag := self.status_in(result[0], "read")):
            stated, result = max(stated, tag, key=RANKED.index), result[1]  # ["ok", 5], as Erlang and Go return it
        status = self.status_in(result, f)
        if is_flag(result) and f == "read" and result not in self.written and self.fields.get(row, "value") is not None:
            status = "ok" if result else "no"
        outcome = max([stated, status or "ok", *self._outcomes(row, f, line)], key=RANKED.index)
        if outcome == "ok" and status is None and f in NO_ANSWER and present(result) not in (None, (), asked):
            self._expect_data(row, name, f, asked, result, line)
        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        if f == "cas" and outcome in ("ok", "missing", "differed"):
            says_so = is_flag(result) or self.fields.get(row, "applied") is not None
            return Reply("ok", None, outcome == "ok" and (seen is UNKNOWN or says_so or seen in asked), seen)
        if outcome == "missing" and f in ("read", "delete"):
            return Reply("ok", UNKNOWN if f == "read" else None)
        if outcome != "ok":
            return self._unsuccessful(outcome, f, seen)
        if f == "append" and type(result) is int and result != asked and name in self.fields.all("result"):
            seen = result
        return Reply("ok", None if status or f in NO_ANSWER else result, None, seen)

    def is_value(self, result: Any) -> bool:
        return result in self.written if is_flag(result) else result is not None and not self.status_in(result, "read")

    def status_in(self, result: Any, f: str) -> Outcome | None:
        if is_flag(result) and (f in NO_ANSWER or f in ("acquire", "release")):
            return "ok" if result else "differed" if f == "cas" else None if result in self.written else "no"
        if f in NO_ANSWER and str(result) in self.task.names.own:
            return outcome_of(result, self.task.names.own)
        if not isinstance(result, str) or result in self.written or result.isdecimal():
            return None
        outcome = outcome_of(result, self.task.names.own)
        if f not in NO_ANSWER and f != "read":
            return outcome if outcome in ("fail", "info") else None
        return "differed" if f == "cas" and result.lower() in ("false", "no") else outcome

    def _expect_data(self, row: Record, name: str, f: str, asked: Any, result: Any, line: int) -> None:
        """A write may return its value, the previous one, or a number such as a revision. All else may be a failure."""
        fields = self.fields
        if name in (*fields.all("applied"), *fields.all("seen"), *fields.all("ok")):
            return
        if f == "cas":
            echo = name in fields.all("value") and (isinstance(result, tuple) or result == asked[-1])
            if not echo and fields.get(row, "applied") is None:
                raise FormatError(self.task.path, line, question(name, result, ["applied", "seen"], keep=True))
        elif isinstance(result, (int, float)):
            if result < 0 or (f == "write" and self.numbers_are_statuses):
                raise self._unknown_word(name, result, line)
        elif result not in self.written and str(result) != str(asked) and not isinstance(asked, tuple):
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
                shared = name in fields.all("result") or name in fields.all("value")
                if word is None or (shared and (f not in NO_ANSWER or (role == "applied" and f != "cas"))):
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
            "compare-and-set found another value)"
        )
        if name not in (*self.fields.all("result"), *self.fields.all("value")):
            what += f". If the field is irrelevant: --fields ignore={name}"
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
                "an operation that did not succeed counts as one that may have happened (if such operations have no "
                "effect, pass --fails did-not-happen)"
            )
        return Reply("info")


_FALSE: dict[tuple[str, str], Outcome] = {
    ("applied", "cas"): "differed",
    ("applied", "txn"): "fail",
    **{("applied", f): "no" for f in WRITES},
    ("found", "cas"): "differed",
    ("found", "read"): "missing",
}
"""(role of a flag, function) -> what it means if the flag is false. Elsewhere it means nothing."""
