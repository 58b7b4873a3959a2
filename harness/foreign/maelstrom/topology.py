"""The neighbours suggested to broadcast nodes. They are only advice: every node can reach every other."""

import math
from collections.abc import Sequence

TOPOLOGIES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")


def neighbours(topology: str, names: Sequence[str]) -> dict[str, list[str]]:
    """Each node's neighbours. A ``grid`` is as square as possible; in ``tree3`` each node has three children."""
    count = len(names)
    links: set[tuple[int, int]] = set()
    if topology == "total":
        links = {(node, other) for node in range(count) for other in range(node)}
    elif topology == "line":
        links = {(node, node - 1) for node in range(1, count)}
    elif topology.startswith("tree"):
        children = int(topology.removeprefix("tree") or 2)
        links = {(node, (node - 1) // children) for node in range(1, count)}
    else:
        width = math.isqrt(count - 1) + 1 if count else 1
        vertical = {(node, node - width) for node in range(width, count)}
        horizontal = {(node, node - 1) for node in range(1, count) if node % width}
        links = vertical | horizontal
    both = links | {(other, node) for node, other in links}
    by_name: dict[str, list[str]] = {name: [] for name in names}
    for node, other in sorted(both):
        by_name[names[node]].append(names[other])
    return by_name
