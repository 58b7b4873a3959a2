"""The status words that custom history formats use for an operation's outcome."""

import math
import re
from collections.abc import Mapping
from typing import Any, Literal

from harness.checkers.linearizability.history import Truth
from harness.foreign.histories.fields import EVENT_TYPES, normalize_name

Outcome = Literal["ok", "missing", "differed", "no", "fail", "info"]
"""How an operation ended.

``missing``: it ran and found no such key. ``differed``: a compare-and-set ran and found another value. ``no``: it did
not succeed, and the record does not say whether it may have taken effect. ``fail`` and ``info`` are Jepsen's.
"""
BY_SPECIFICITY: tuple[Outcome, ...] = ("ok", "no", "info", "fail", "missing", "differed")
"""If several fields of a record state an outcome, the most specific one is used, which is the one listed last here."""

DATA = "data"
"""In ``--names WORD=data``: this result is no status."""

TRUE_WORDS = frozenset({"true", "yes", "ok", "success", "succeeded", "successful", "1", "done", "completed", "applied"})
FALSE_WORDS = frozenset({"false", "no", "0"})
NULL_WORDS = frozenset({"", "null", "nil", "none", "nan", "undefined", "-", "n/a"})
NOT_FOUND_WORDS = frozenset({"notfound", "keynotfound", "nosuchkey", "nokey", "missing", "notexists", "doesnotexist"})
_WORDS: dict[str, Outcome] = {
    **{word: meaning for word, meaning in EVENT_TYPES.items() if meaning != "invoke"},  # type: ignore[misc]
    **dict.fromkeys([*TRUE_WORDS, "value", "some", "found", "written", "stored", "swapped", "committed", "ack"], "ok"),
    **dict.fromkeys([*FALSE_WORDS, "conflict"], "no"),
    **dict.fromkeys([*NOT_FOUND_WORDS, "keydoesnotexist"], "missing"),
    **dict.fromkeys(
        ["differed", "mismatch", "casmismatch", "casfailed", "comparefailed", "preconditionfailed"], "differed"
    ),
    "err": "info",
}
_HTTP = re.compile(r"[1-5]\d\d")
_HTTP_ERRORS: dict[str, Outcome] = {"404": "missing", "409": "no", "412": "differed"}


def outcome_of(word: Any, names: Mapping[str, str]) -> Outcome | None:
    """The outcome for a word, a flag or an HTTP status; None if unknown. ``names``: the user's ``--names``."""
    text = normalize_name(names.get(str(word).removeprefix(":"), word))
    if is_http_status(text):
        return "ok" if text < "300" else _HTTP_ERRORS.get(text, "info")
    if re.fullmatch(r"(read|write|get|put|set|cas|append|add|delete|txn)ok", text):
        return "ok"
    return _WORDS.get(text) or _WORDS.get(text.removeprefix("err"))


def is_http_status(word: Any) -> bool:
    return _HTTP.fullmatch(str(word)) is not None


def is_flag(value: Any) -> bool:
    return isinstance(value, (bool, Truth))


def none_if_blank(value: Any) -> Any:
    """The value, or None if it stands for an empty cell or for the time of an operation that never ended."""
    if isinstance(value, float) and not math.isfinite(value):
        return None
    return None if isinstance(value, str) and value.strip().lower() in NULL_WORDS else value
