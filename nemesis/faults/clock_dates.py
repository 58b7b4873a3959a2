"""The date on which a run in virtual time begins."""

import re
from datetime import UTC, date, datetime

DAY_NS = 24 * 3600 * 10**9
YEAR_NS = 365 * DAY_NS
TODAY = "today"
FIRST_YEAR = 1971
LAST_YEAR = 2199
"""Clocks are 64-bit nanoseconds since 1970, and faults move them in both directions."""
CERTIFICATE_DATE = re.compile(
    r"(cert|x509|tls).{0,200}(not.?(yet.?(valid|activated)|valid.?yet)|NotBefore|starts in the future|expired)",
    re.IGNORECASE,
)
"""How the TLS libraries of C, Go, Java, Rust, Node.js and Erlang reject the dates of a certificate."""


def date_ns(text: str) -> int:
    """An ISO 8601 date or time as nanoseconds since 1970, in whole seconds. Raises ValueError."""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError(f'{text!r} is not a date such as "2027-03-01" or "2027-03-01T12:00:00Z"') from None
    if not FIRST_YEAR <= moment.year <= LAST_YEAR:
        raise ValueError(f"{text!r} is not between the years {FIRST_YEAR} and {LAST_YEAR}")
    return int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()) * 10**9


def fixed_date(wanted: str | date) -> str:
    """A system's ``start_date`` as a plan stores it. Raises ValueError.

    "today" is the end of the present hour, so that a certificate is valid even if it is made after the plan."""
    text = str(wanted).strip()
    if text.lower() in (TODAY, "now"):
        return f"{datetime.now(UTC):%Y-%m-%dT%H}:59:59Z"
    date_ns(text)
    return text


def certificate_advice(start_date: str) -> str:
    return (
        f"a certificate is not valid on {start_date}, when virtual time begins: "
        f'add start_date = "{TODAY}" to the class, or a date on which it is valid'
    )
