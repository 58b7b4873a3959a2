"""Find the shortest cycle of each kind that an isolation level forbids.

====================  ================================================================  =========================
cycle                 edges                                                             breaks
====================  ================================================================  =========================
G0                    ``ww`` alone                                                      read uncommitted
G1c                   ``ww`` and ``wr``                                                 read committed
G-single              one ``rw``                                                        snapshot isolation
G-nonadjacent         several ``rw``, never two in a row                                snapshot isolation
G2-item               two ``rw`` in a row                                               serializability
====================  ================================================================  =========================

A cycle with the suffix ``-process`` or ``-realtime`` also involves a client's order or real time. It violates only strict
serializability.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import msgspec

from harness.checkers.transactions.graph import (
    KIND_BITS,
    KIND_MASK,
    NEXT,
    ON,
    PROCESS,
    RW,
    TIME,
    WR,
    WW,
    Graph,
    components,
)

WRITES = 1 << WW | 1 << ON
DATA = WRITES | 1 << WR
SERIAL = DATA | 1 << RW | 1 << NEXT
SESSION = SERIAL | 1 << PROCESS
STRICT = SESSION | 1 << TIME

MOST_LOOKED_AT = 2_000_000
"""The most edges that the search follows. After that it reports the shortest cycle found so far."""


class Cycle(msgspec.Struct):
    """``transactions[i]`` comes before ``transactions[i + 1]`` by an edge of ``kinds[i]``; the last one before the first."""

    transactions: list[int]
    kinds: list[int]

    @property
    def name(self) -> str:
        """Adya's name, or Elle's."""
        count = self.kinds.count(RW)
        beside = any(
            kind == RW == self.kinds[(at + 1) % len(self.kinds)] for at, kind in enumerate(self.kinds) if count > 1
        )
        if not count:
            name = "G1c" if WR in self.kinds else "G0"
        elif count == 1:
            name = "G-single"
        else:
            name = "G2-item" if beside else "G-nonadjacent"
        if TIME in self.kinds:
            return f"{name}-realtime"
        return f"{name}-process" if PROCESS in self.kinds else name


def shortest(graph: Graph, kinds: int, nodes: Sequence[int]) -> Cycle | None:
    """The shortest cycle of these kinds of edges among the nodes, within ``MOST_LOOKED_AT``."""
    best: Cycle | None = None
    left = MOST_LOOKED_AT
    for part in sorted(components(graph, kinds, nodes), key=len):
        inside = set(part)
        most = len(best.transactions) if best is not None else len(graph.out) + 1
        for start in part:
            if start >= graph.transactions:
                continue
            if most <= 2 or (left <= 0 and best is not None):
                return best
            cycle, used = _through(graph, kinds, start, inside, most)
            left -= used
            if cycle is not None:
                best, most = cycle, len(cycle.transactions)
    return best


def shortest_apart(graph: Graph, kinds: int, nodes: Sequence[int]) -> Cycle | None:
    """The shortest cycle without two consecutive anti-dependencies. It searches (node, reached by one) pairs."""
    ordered = sorted(nodes)
    transactions = [node for node in ordered if node < graph.transactions]
    joints = ordered[len(transactions) :]
    origin = [*transactions, *transactions, *joints, *joints]
    after = {node: at for at, node in enumerate(transactions)} | {
        node: 2 * len(transactions) + at for at, node in enumerate(joints)
    }
    places = Graph(2 * len(transactions))
    places.out = [[] for _ in origin]
    for node, at in after.items():
        shift = len(transactions) if node < graph.transactions else len(joints)
        for edge in graph.out[node]:
            kind, target = edge & KIND_MASK, edge >> KIND_BITS
            if not kinds >> kind & 1 or target not in after:
                continue
            there = after[target]
            there_shift = len(transactions) if target < graph.transactions else len(joints)
            if kind == RW:
                places.edge(at, kind, there + there_shift)
                continue
            places.edge(at, kind, there)
            places.edge(at + shift, kind, there + there_shift if kind == ON else there)
    found = shortest(places, kinds, range(len(origin)))
    return None if found is None else Cycle([origin[place] for place in found.transactions], found.kinds)


def _through(graph: Graph, kinds: int, start: int, inside: set[int], most: int) -> tuple[Cycle | None, int]:
    """The shortest cycle through a transaction, if it is shorter than ``most``; and how many edges were looked at."""
    out = graph.out
    came: dict[int, tuple[int, int]] = {start: (-1, -1)}
    length = {start: 0}
    queue = deque([start])
    used = 0
    end: tuple[int, int] | None = None
    settled: set[int] = set()
    while queue:
        node = queue.popleft()
        if node in settled:
            continue
        settled.add(node)
        steps = length[node]
        if steps >= most:
            break
        for edge in out[node]:
            kind = edge & KIND_MASK
            if not kinds >> kind & 1:
                continue
            target = edge >> KIND_BITS
            used += 1
            there = steps if kind == ON else steps + 1  # joints cost nothing
            if target == start:
                if there < most:
                    most, end = there, (node, kind)
            elif target in inside and there < length.get(target, most):
                length[target] = there
                came[target] = (node, kind)
                if kind == ON:
                    queue.appendleft(target)
                else:
                    queue.append(target)
    return None if end is None else _told(graph, came, *end), used


def _told(graph: Graph, came: dict[int, tuple[int, int]], node: int, last: int) -> Cycle:
    """Trace a cycle back from its end, omitting joints."""
    way = [(node, last)]
    while came[node][0] >= 0:
        node, kind = came[node]
        way.append((node, kind))
    way.reverse()
    first = way.index(min(way))  # begin with the transaction that was called first
    way = way[first:] + way[:first]
    return Cycle([node for node, _ in way if node < graph.transactions], [kind for _, kind in way if kind != ON])
