"""Find out whether nodes have sent multicast or broadcast packets, which the hub does not forward."""

from collections.abc import Iterable
from pathlib import Path

_COUNTERS = {"OutMcastPkts": "multicast", "OutBcastPkts": "broadcast"}


def undelivered_kinds(pids: Iterable[int]) -> list[str]:
    """``pids``: one process of each box."""
    kinds: set[str] = set()
    for pid in pids:
        counters = _ip_counters(pid)
        kinds.update(kind for name, kind in _COUNTERS.items() if counters.get(name))
    return sorted(kinds)


def _ip_counters(pid: int) -> dict[str, int]:
    """The counters of the process's network namespace; empty if it has ended."""
    try:
        lines = Path(f"/proc/{pid}/net/netstat").read_text().splitlines()
    except OSError:
        return {}
    rows = [line.split()[1:] for line in lines if line.startswith("IpExt:")]
    if not rows:
        return {}
    names, values = rows
    return dict(zip(names, map(int, values), strict=True))
