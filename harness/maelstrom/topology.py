"""The neighbours suggested to broadcast nodes. They are only advice: every node can reach every other."""

from __future__ import annotations

import math
from collections.abc import Sequence

TOPOLOGIES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")


def neighbours(topology: str, names: Sequence[str]) -> dict[str, list[str]]:
    """``grid``: rows as long as the square root of their number, rounded up. ``tree3``: three children each."""
    count = len(names)
    links: set[tuple[int, int]] = set()
    if topology == "total":
        links = {(one, other) for one in range(count) for other in range(one)}
    elif topology == "line":
        links = {(one, one - 1) for one in range(1, count)}
    elif topology.startswith("tree"):
        children = int(topology[4:] or 2)
        links = {(one, (one - 1) // children) for one in range(1, count)}
    else:
        width = math.isqrt(count - 1) + 1 if count else 1
        links = {(one, one - width) for one in range(width, count)}
        links |= {(one, one - 1) for one in range(1, count) if one % width}
    both = links | {(other, one) for one, other in links}
    return {name: [names[other] for other in range(count) if (one, other) in both] for one, name in enumerate(names)}
