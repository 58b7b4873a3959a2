"""Which of a system's ``log_events`` announce a new leader."""

import re
from collections.abc import Mapping

_ELECTED = re.compile(
    r"(?i)(.*[ _-])?(?<!not.)(?<!lost.)(elected|promoted)"
    r"|((became|become|new|is|now)[ _-]?)?(leader|primary|master)"
)


def winner_events(log_events: Mapping[str, str]) -> dict[str, str]:
    """The events whose names say that only a new leader logs them, unlike `election started` or `leader lost`."""
    return {name: pattern for name, pattern in log_events.items() if _ELECTED.fullmatch(name)}
