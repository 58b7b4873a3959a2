"""Orders ballots by their printed text, such as ``7``, ``(2, 'p1')`` or ``3.1``.

Numbers and words are compared from left to right. The text does not say whether ``1.10`` is a pair or a fraction, so
there may be two readings.
"""

import re
from collections.abc import Collection
from decimal import Decimal

Ballot = tuple[tuple[Decimal, str], ...]
Reading = dict[str, Ballot]

_SIGN = r"(?:(?<!\w)-)?"
_WORD = r"([^\W\d_]+)"
_WHOLE_NUMBERS = re.compile(rf"({_SIGN}\d+)|{_WORD}")
_FRACTIONS = re.compile(rf"({_SIGN}\d+(?:\.\d+)?)|{_WORD}")


def readings(texts: Collection[str]) -> list[Reading]:
    as_parts, as_fractions = ({text: _read(text, parts) for text in texts} for parts in (_WHOLE_NUMBERS, _FRACTIONS))
    return [as_parts] if as_parts == as_fractions else [as_parts, as_fractions]


def _read(text: str, parts: re.Pattern[str]) -> Ballot:
    return tuple((Decimal(number or 0), word) for number, word in parts.findall(text))
