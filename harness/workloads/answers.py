"""Convert clients' answers to the types that the models check."""

from contextlib import suppress
from decimal import Decimal
from typing import Any

MAX_DIGITS = 1000


class UnreadableAnswer(Exception):
    """An answer is ambiguous or has the wrong type. Its operation gets an unknown outcome, and the run cannot pass."""


def is_unreadable(error: str | None) -> bool:
    """Whether an operation's recorded error is an ``UnreadableAnswer``."""
    return error is not None and error.startswith(UnreadableAnswer.__name__)


def wrong_type(what: str, expected: str, found: Any) -> UnreadableAnswer:
    return UnreadableAnswer(
        f"{what} must be {expected}, but the client returned {found!r:.60} ({type(found).__name__})"
    )


def unless_false(method: str, answer: Any) -> Any:
    """The answer of a method for which False has no meaning: the call may or may not have taken effect."""
    if answer is False:
        raise UnreadableAnswer(
            f"the client's {method} returned False, which does not say whether it took effect; "
            "raise Refused if it did not"
        )
    return answer


def as_integer(value: Any, what: str) -> int:
    """Accepts 7, 7.0 and "7". ``what`` names the value in the error."""
    if type(value) is int:
        return value
    if isinstance(value, str | float):
        with suppress(ArithmeticError, ValueError):
            number = Decimal(value)
            if number.adjusted() < MAX_DIGITS and number == int(number):
                return int(number)
    raise wrong_type(what, "an integer", value)


def as_list(value: Any, what: str) -> list[Any]:
    """None counts as an empty list, which is how Go encodes one."""
    if not isinstance(value, list | tuple | None):
        raise wrong_type(what, "a list", value)
    return list(value or ())


def as_rows(value: Any, what: str, *columns: str) -> list[Any]:
    """A list of lists, each with one item per column."""
    rows = as_list(value, what)
    if not all(isinstance(row, list | tuple) and len(row) == len(columns) for row in rows):
        raise wrong_type(what, f"a list of [{', '.join(columns)}]", value)
    return rows


def as_swap(answer: Any) -> Any:
    """The answer of a compare-and-set. Refuses those that could mean either, such as "false" and None."""
    applied = answer[0] if isinstance(answer, list | tuple) and answer else answer
    if isinstance(applied, list | dict | None) or applied in ("false", "False", "0"):
        raise wrong_type("the result of cas", "True, False or (False, value found)", answer)
    return applied if answer == [applied] else answer


def comparable(answer: Any) -> Any:
    """A hashable form of an answer that ignores the order of a set or a map."""
    if isinstance(answer, dict):
        answer = list(answer.items())
    if isinstance(answer, list | tuple):
        return frozenset(map(_comparable_item, answer)) or None
    return answer


def _comparable_item(item: Any) -> Any:
    if isinstance(item, dict):
        return dict, frozenset(map(_comparable_item, item.items()))
    if isinstance(item, list | tuple):
        return tuple(map(_comparable_item, item))
    if isinstance(item, float) and item.is_integer():
        item = int(item)
    return repr(item)
