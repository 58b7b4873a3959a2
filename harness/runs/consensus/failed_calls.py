"""Words what virtual time has seen of addresses that were never reached, for a trial in which nothing was compared."""

from pathlib import Path

from harness.record.store import read_environment

MAX_SHOWN = 3
_SYSTEM_SERVICES = ("/nscd/socket'", "'/dev/log'")
"""The C library tries these in any program."""


def failed_calls_hint(directory: Path) -> str:
    """Lines to append to a message, or nothing."""
    calls = read_environment(directory).get("failed_calls", ())
    own_calls = [call for call in calls if not any(name in call for name in _SYSTEM_SERVICES)]
    if not own_calls:
        return ""
    lines = ["These calls never succeeded, so check their addresses:", *(f"  {call}" for call in own_calls[:MAX_SHOWN])]
    return "".join(f"\n  {line}" for line in lines)
