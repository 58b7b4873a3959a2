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

A cycle with the suffix ``-process`` or ``-realtime`` also involves a client's order or real time.
It violates only strict serializability.
"""

from collections import deque
from collections.abc import Sequence
from itertools import pairwise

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

# Sets of edge kinds, as bit masks: the ``kinds`` that the searches take. ``graph.py`` defines the kinds and *joints*.
WRITES = 1 << WW | 1 << ON
DATA = WRITES | 1 << WR
SERIAL = DATA | 1 << RW | 1 << NEXT
SESSION = SERIAL | 1 << PROCESS
STRICT = SESSION | 1 << TIME

MAX_EDGES_FOLLOWED = 2_000_000
"""The most edges that the search follows. After that it reports the shortest cycle found so far."""
_SHORTEST_POSSIBLE = 2


class Cycle(msgspec.Struct):
    """``transactions[i]`` comes before ``transactions[i + 1]`` by an edge of ``kinds[i]``.

    The last one comes before the first.
    """

    transactions: list[int]
    kinds: list[int]

    @property
    def name(self) -> str:
        """The cycle's name according to Adya or Elle."""
        count = self.kinds.count(RW)
        adjacent = (RW, RW) in pairwise([*self.kinds, self.kinds[0]])
        if not count:
            name = "G1c" if WR in self.kinds else "G0"
        elif count == 1:
            name = "G-single"
        else:
            name = "G2-item" if adjacent else "G-nonadjacent"
        if TIME in self.kinds:
            return f"{name}-realtime"
        return f"{name}-process" if PROCESS in self.kinds else name


def shortest(graph: Graph, kinds: int, nodes: Sequence[int]) -> Cycle | None:
    """The shortest cycle of these kinds of edges among the nodes, within ``MAX_EDGES_FOLLOWED``."""
    best: Cycle | None = None
    edges_left = MAX_EDGES_FOLLOWED
    for part in sorted(components(graph, kinds, nodes), key=len):
        inside = set(part)
        limit = len(best.transactions) if best is not None else len(graph.out) + 1
        for start in part:
            if start >= graph.transactions:  # a joint; every cycle also has a transaction
                continue
            if limit <= _SHORTEST_POSSIBLE or (edges_left <= 0 and best is not None):
                return best
            cycle, used = _shortest_through(graph, kinds, start, inside, limit)
            edges_left -= used
            if cycle is not None:
                best = cycle
                limit = len(cycle.transactions)
    return best


def shortest_nonadjacent(graph: Graph, kinds: int, nodes: Sequence[int]) -> Cycle | None:
    """The shortest cycle without two consecutive anti-dependencies (``rw``).

    The search runs on a graph with two copies of each node. An ``rw`` edge leads to the copy ``after_rw``, which no
    ``rw`` edge leaves. So the cycles of that graph are exactly the wanted ones.
    """
    ordered = sorted(nodes)
    transactions = [node for node in ordered if node < graph.transactions]
    joints = ordered[len(transactions) :]
    origin = [*transactions, *transactions, *joints, *joints]  # copy -> node; a graph's transactions must come first
    plain: dict[int, int] = {}
    after_rw: dict[int, int] = {}
    for copy, node in enumerate(origin):
        if node in plain:
            after_rw[node] = copy
        else:
            plain[node] = copy

    doubled = Graph(2 * len(transactions))
    doubled.out = [[] for _ in origin]
    for node in ordered:
        for edge in graph.out[node]:
            kind = edge & KIND_MASK
            target = edge >> KIND_BITS
            if not kinds >> kind & 1 or target not in plain:
                continue
            if kind == RW:
                doubled.edge(plain[node], kind, after_rw[target])
            elif kind == ON:  # only continues the edge that led into the joint
                doubled.edge(plain[node], kind, plain[target])
                doubled.edge(after_rw[node], kind, after_rw[target])
            else:
                doubled.edge(plain[node], kind, plain[target])
                doubled.edge(after_rw[node], kind, plain[target])
    cycle = shortest(doubled, kinds, range(len(origin)))
    if cycle is None:
        return None
    return Cycle([origin[node_copy] for node_copy in cycle.transactions], cycle.kinds)


def _shortest_through(graph: Graph, kinds: int, start: int, inside: set[int], limit: int) -> tuple[Cycle | None, int]:
    """The shortest cycle through a transaction, if it is shorter than ``limit``, and the number of edges followed.

    This is a 0-1 breadth-first search: an edge out of a joint has length 0, so its target goes to the queue's front.
    """
    out = graph.out
    parent: dict[int, tuple[int, int]] = {}  # node -> (its predecessor, the kind of that edge); none for the start
    length = {start: 0}
    queue = deque([start])
    used = 0
    closing_edge: tuple[int, int] | None = None  # (node, kind) of the best edge back to the start
    settled: set[int] = set()
    while queue:
        node = queue.popleft()
        if node in settled:
            continue
        settled.add(node)
        steps = length[node]
        if steps >= limit:
            break
        for edge in out[node]:
            kind = edge & KIND_MASK
            if not kinds >> kind & 1:
                continue
            target = edge >> KIND_BITS
            used += 1
            distance = steps if kind == ON else steps + 1
            if target == start:
                if distance < limit:
                    limit = distance
                    closing_edge = (node, kind)
            elif target in inside and distance < length.get(target, limit):
                length[target] = distance
                parent[target] = (node, kind)
                if kind == ON:
                    queue.appendleft(target)
                else:
                    queue.append(target)
    cycle = None if closing_edge is None else _trace_back(graph, parent, *closing_edge)
    return cycle, used


def _trace_back(graph: Graph, parent: dict[int, tuple[int, int]], node: int, last_kind: int) -> Cycle:
    """Trace a cycle back from its end, omitting the graph's auxiliary nodes (joints)."""
    path = [(node, last_kind)]
    while node in parent:
        node, kind = parent[node]
        path.append((node, kind))
    path.reverse()
    first = path.index(min(path))  # begin with the transaction that was called first
    path = path[first:] + path[:first]
    transactions = [node for node, _ in path if node < graph.transactions]
    kinds = [kind for _, kind in path if kind != ON]
    return Cycle(transactions, kinds)
