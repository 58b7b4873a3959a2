"""Writes times for people: points on a run's clock, measured durations, and durations that a plan or a limit states."""

_SECOND_NS = 1_000_000_000
_HOUR_NS = 3600 * _SECOND_NS
_SHORT_UNITS = ((_SECOND_NS, "s"), (1_000_000, "ms"), (1_000, "µs"))
_ALL_UNITS = ((365 * 24 * _HOUR_NS, "y"), (24 * _HOUR_NS, "d"), (_HOUR_NS, "h"), *_SHORT_UNITS, (1, "ns"))


def instant(ns: float | None) -> str:
    """A time since the run began, in seconds with milliseconds: ``12.340 s``."""
    return "—" if ns is None else f"{ns / 1e9:.3f} s"


def exact_instant(ns: float) -> str:
    """As ``instant``, with microseconds."""
    return f"{ns / 1e9:.6f} s"


def span(ns: float | None) -> str:
    """A measured duration, with three significant digits: ``1.24 s``, ``50 ms``, ``0 s``; None = ``never``."""
    if ns is None or ns != ns or ns == float("inf"):
        return "never"
    for unit, name in _SHORT_UNITS:
        if abs(ns) >= 0.9995 * unit:
            number = ns / unit
            if number == int(number):
                return f"{number:,.0f} {name}"
            return f"{_three_digits(number)} {name}"
    return f"{ns:.0f} ns" if ns else "0 s"


def _three_digits(number: float) -> str:
    if abs(number) >= 99.95:
        return f"{number:,.0f}"
    return f"{number:.1f}" if abs(number) >= 9.995 else f"{number:.2f}"


def planned_span(ns: float) -> str:
    """A duration as a plan would state it, with up to four significant digits: ``120 ms``, ``1.5 s``, ``2 d``."""
    for size, unit in _ALL_UNITS:
        if abs(ns) >= size:
            rounded = float(f"{ns / size:.4g}")
            return f"{rounded:g} {unit}"
    return "0 s"


def clock(seconds: float) -> str:
    """How long a command has run or will run: ``5:21``, ``1:05:21``."""
    minutes, second = divmod(round(seconds), 60)
    hours, minute = divmod(minutes, 60)
    return f"{hours}:{minute:02}:{second:02}" if hours else f"{minute}:{second:02}"
