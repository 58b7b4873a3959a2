"""The neighbours suggested to broadcast nodes. They are only advice: every node can reach every other."""

import math
from collections.abc import Sequence

TOPOLOGIES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")


def neighbours(topology: str, names: Sequence[str]) -> dict[str, list[str]]:
    """Each node's neighbours. A ``grid`` is as square as possible; in ``tree3`` each node has three children."""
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
    by_name: dict[str, list[str]] = {name: [] for name in names}
    for one, other in sorted(both):
        by_name[names[one]].append(names[other])
    return by_name
