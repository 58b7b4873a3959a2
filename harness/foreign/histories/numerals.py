"""Converts text to a number only if no digit is lost."""

import re
from decimal import Decimal, InvalidOperation

_ALWAYS_EXACT_DIGITS = 15
_NATURAL = re.compile(r"0|[1-9][0-9]{0,3999}")


def integer_or_text(text: str) -> int | str:
    """The integer that is printed like this. ``01`` stays text, because it would become equal to ``1``."""
    return int(text) if _NATURAL.fullmatch(text) else text


def float_or_text(numeral: str) -> float | str:
    """The float, unless it would round the number, as it does a time in seconds with nine decimals."""
    number = float(numeral)
    if len(numeral) <= _ALWAYS_EXACT_DIGITS and "e" not in numeral.lower():
        return number
    if numeral in (repr(number), f"{number:.17g}"):  # the two usual ways to print a float
        return number
    try:
        return number if Decimal(numeral) == Decimal(repr(number)) else numeral
    except InvalidOperation:  # an enormous exponent
        return numeral
