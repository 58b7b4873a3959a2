"""Words what virtual time has seen of addresses that were never reached, for a trial in which nothing was compared."""

import errno
import os
from pathlib import Path

from harness.record.store import read_environment

MAX_SHOWN = 3
_SYSTEM_SERVICES = ("/nscd/socket'", "'/dev/log'")
"""The C library tries these in any program."""
_ADVICE = {
    "named pipe": "Nodes share no files or named pipes. Use sockets, or start all agents from one script, with nodes = 1.",
    os.strerror(errno.EROFS): "A node can bind a Unix socket only below /tmp, /var, your home and its own folder.",
    os.strerror(errno.ENETUNREACH): "Only the nodes are reachable. Use 127.0.0.1, or a peer's node.address.",
}


def failed_calls_hint(directory: Path) -> str:
    """Lines to append to a message, or nothing."""
    calls = read_environment(directory).get("failed_calls", ())
    own_calls = [call for call in calls if not any(name in call for name in _SYSTEM_SERVICES)]
    if not own_calls:
        return ""
    shown = own_calls[:MAX_SHOWN]
    lines = ["These calls never succeeded:", *(f"  {call}" for call in shown)]
    lines += [advice for cause, advice in _ADVICE.items() if any(cause in call for call in shown)]
    return "".join(f"\n  {line}" for line in lines)
