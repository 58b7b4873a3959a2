"""Convert times to nanoseconds: numbers with a unit, ISO dates, clock times and decimal commas."""

import datetime
import math
import re
from collections.abc import Iterable
from fractions import Fraction
from typing import Any

UNITS = {
    **dict.fromkeys(["ns", "nanos", "nanoseconds"], 1),
    **dict.fromkeys(["us", "µs", "μs", "micros", "microseconds"], 10**3),
    **dict.fromkeys(["ms", "millis", "msec", "milliseconds"], 10**6),
    **dict.fromkeys(["s", "sec", "secs", "seconds"], 10**9),
    **dict.fromkeys(["m", "min"], 60 * 10**9),
    "h": 3600 * 10**9,
}
_NUMBER = re.compile(r"([+-]?(?:\d+(?:[.,]\d*)?|[.,]\d+)(?:[eE][+-]?\d+)?)\s*([a-zµμ]*)$", re.IGNORECASE)
_DURATION_PART = re.compile(r"(\d+(?:\.\d+)?)(h|ms|min|m|ns|us|µs|μs|s)")
_DATE = re.compile(
    r"(?:(\d{4})[-/.](\d\d?)[-/.](\d\d?)[T\s_]+)?"  # year, month, day
    r"(\d\d?):(\d\d)(?::(\d\d))?(?:[.,:](\d+))?"  # hour, minute, second, fraction
    r"\s*(Z|UTC|GMT|[+-]\d\d:?\d\d)?$",  # zone
    re.IGNORECASE,
)
_AMBIGUOUS_DATE = re.compile(r"\d\d?[./-]\d\d?[./-]\d{2,4}\b")
_YEAR_2010_NS = 126 * 10**16
_YEAR_2040_NS = 221 * 10**16


def ns_per_unit(values: Iterable[Any], unit: int | None = None) -> int:
    """Nanoseconds per unit in a column of plain numbers; 1 for integers of an unknown unit.

    Without ``unit``, a column with fractions is in seconds, unless it is large enough to be a Unix time in ms or µs.
    """
    if unit is not None:
        return unit
    amounts = _amounts(values)
    if all(amount.denominator == 1 for amount in amounts):
        return 1
    largest = max(amounts)
    if largest >= 10**14:
        return UNITS["us"]
    return UNITS["ms"] if largest >= 10**11 else UNITS["s"]


_COMMA_AND_THREE_DIGITS = re.compile(r"[+-]?[1-9]\d{0,2},\d{3}$")


def ambiguous_comma(values: Iterable[Any]) -> str | None:
    """The first ``1,234`` in a column that does not reveal whether its commas are decimal or thousands separators."""
    strings = (_text(value) for value in values if isinstance(value, str))
    texts = [text for text in strings if "," in text]
    return texts[0] if texts and all(map(_COMMA_AND_THREE_DIGITS.match, texts)) else None


def date_scale(values: Iterable[Any]) -> int | None:
    """The nanoseconds per unit that make all the values Unix times between 2010 and 2040; None if no unit does."""
    amounts = _amounts(values)
    for scale in (1, 10**3, 10**6, 10**9):
        if amounts and min(amounts) * scale >= _YEAR_2010_NS and max(amounts) * scale <= _YEAR_2040_NS:
            return scale
    return None


def _amounts(values: Iterable[Any]) -> list[int | Fraction]:
    """The values that are numbers without a unit. Integers stay as they are, because a Fraction is slow."""
    parsed = (value if type(value) is int else _amount(value) for value in values)
    return [amount for amount in parsed if amount is not None]


def _amount(value: Any) -> Fraction | None:
    """The value as a number, if it has no unit."""
    if isinstance(value, float):
        return Fraction(repr(value)) if math.isfinite(value) else None
    if type(value) is int or isinstance(value, Fraction):
        return Fraction(value)
    match = _NUMBER.match(_text(value))
    if match is None:
        return None
    digits, unit = match.group(1, 2)
    return None if unit else Fraction(digits.replace(",", "."))


_GROUPED = re.compile(r"[+-]?[1-9]\d{0,2}([\s,.'])\d{3}(?:\1\d{3})*(?:([.,])\d+)?$")
"""A number with thousands separators: ``1,000.5``, ``1.000,5``, ``1 000``, ``1,000,000``."""


def _text(value: Any) -> str:
    """The text without quotes, and without thousands separators if they are unambiguous."""
    text = str(value).strip().strip("\"'").strip()
    grouped = _GROUPED.match(text)
    if grouped is None:
        return text
    separator, point = grouped.groups()
    if separator not in ",." or text.count(separator) > 1 or (point and point != separator):
        return text.replace(separator, "").replace(",", ".")
    return text


def to_ns(value: Any, scale: int = 1) -> int:
    """Convert to nanoseconds, with ``scale`` per unit of a plain number. Raises ValueError if it is not a time."""
    if type(value) is int:
        return value * scale
    amount = _amount(value)
    if amount is not None:
        return round(amount * scale)
    text = _text(value)
    number = _NUMBER.match(text)
    if number is not None:
        digits, unit = number.groups()
        if unit.lower() in UNITS:
            return round(Fraction(digits.replace(",", ".")) * UNITS[unit.lower()])
    pieces = _DURATION_PART.findall(text)
    if pieces and "".join(map("".join, pieces)) == text:  # as Go writes durations: 1m2.5s
        return round(sum(Fraction(amount) * UNITS[unit] for amount, unit in pieces))
    return _date(text)


def is_time(value: Any) -> bool:
    """Whether the value looks like a time, even one in an unsupported notation."""
    if isinstance(value, (bool, dict, list, tuple)):
        return False
    try:
        to_ns(value)
    except ValueError:
        return _AMBIGUOUS_DATE.match(_text(value)) is not None
    return True


def _date(text: str) -> int:
    match = _DATE.match(text)
    if match is None:
        if _AMBIGUOUS_DATE.match(text):
            raise ValueError(f"{text!r} could be two dates; write times as 2024-02-01T10:00:00.123 or as numbers")
        raise ValueError(f"{text!r} is not a time; expected a number or 2024-02-01T10:00:00.123Z")
    year, month, day, hour, minute, second, fraction, zone = match.groups()
    try:
        date = datetime.date(int(year or 1970), int(month or 1), int(day or 1))
    except ValueError as error:
        raise ValueError(f"{text!r} is not a valid date: {error}") from None
    days = (date - datetime.date(1970, 1, 1)).days
    seconds = days * 86400 + int(hour) * 3600 + int(minute) * 60 + int(second or 0)
    if zone and zone[0] in "+-":
        offset = int(zone[1:3]) * 3600 + int(zone[-2:]) * 60
        seconds -= offset if zone[0] == "+" else -offset
    nine_digits = (fraction or "")[:9].ljust(9, "0")
    return seconds * 10**9 + int(nine_digits)
