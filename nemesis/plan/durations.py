"""Parse durations such as ``500ms``, ``3s`` and ``2m``."""

import re
from decimal import Decimal

from nemesis.faults.clock_dates import DAY_NS, YEAR_NS
from nemesis.plan.validation import LONGEST_NS

UNITS_NS = {
    "ns": 1,
    "us": 10**3,
    "ms": 10**6,
    "s": 10**9,
    "m": 60 * 10**9,
    "h": 3600 * 10**9,
    "d": DAY_NS,
    "y": YEAR_NS,
}
PATTERN = rf"(\d{{1,20}}(?:\.\d{{1,20}})?) *({'|'.join(UNITS_NS)})"
OFFSET_PATTERN = f"([+-]?){PATTERN}"
EXAMPLES = "write 500ms, 60s, 2m or 1h"


def parse_duration(text: str, bare_unit: str = "") -> int:
    """Parse a duration to nanoseconds. A number without a unit has ``bare_unit``, or is an error. Raises ValueError."""
    match = re.fullmatch(PATTERN, text.strip()) or re.fullmatch(PATTERN, text.strip() + bare_unit)
    if match is None:
        raise ValueError(f"{text[:40]!r} is not a duration; {EXAMPLES}")
    number, unit = match.groups()
    length_ns = int(Decimal(number) * UNITS_NS[unit])
    if length_ns > LONGEST_NS:
        raise ValueError(f"{text!r} is more than a week; {EXAMPLES}")
    return length_ns


def parse_offset(text: str) -> int:
    """Parse a clock's offset to nanoseconds. It may have a sign, and any size. Raises ValueError."""
    match = re.fullmatch(OFFSET_PATTERN, text.strip())
    if match is None:
        raise ValueError(f"{text[:40]!r} is not an offset; write 500ms, -5s, 20m, 2h, -30d or 1y")
    sign, number, unit = match.groups()
    return int(Decimal(sign + number) * UNITS_NS[unit])


def positive_duration(value: str | float) -> int:
    """Parse an option's value to nanoseconds. A bare number means seconds. Raises ValueError."""
    length_ns = parse_duration(value if isinstance(value, str) else f"{value:f}", "s")
    if not length_ns:
        raise ValueError(f"{value!r} is not a positive duration; {EXAMPLES}")
    return length_ns
