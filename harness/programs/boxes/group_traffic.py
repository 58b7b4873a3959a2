"""Find out whether nodes have relied on traffic that the switch does not carry."""

import re
from collections.abc import Iterable
from pathlib import Path

from harness.backends.open_files import listening

_COUNTERS = {"OutMcastPkts": "multicast", "OutBcastPkts": "broadcast"}


def undelivered_kinds(pids: Iterable[int]) -> list[str]:
    """What is lost on a kernel without packet sockets. ``pids``: one process of each box."""
    kinds: set[str] = set()
    for pid in pids:
        counters = _ip_counters(pid)
        kinds.update(kind for name, kind in _COUNTERS.items() if counters.get(name))
    return sorted(kinds)


def relies_on_ipv6_loopback(pid: int) -> bool:
    """Whether the process's box has a TCP port that only ::1 reaches, or has sent IPv6 datagrams to a closed port."""
    endpoints = listening(pid)
    reachable = {port for ip, port in endpoints if ip != "::1"}
    if any(port not in reachable for _, port in endpoints):
        return True
    try:
        counters = Path(f"/proc/{pid}/net/snmp6").read_text()
    except OSError:
        return False
    return bool(re.search(r"Udp6NoPorts\s+[1-9]", counters))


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
