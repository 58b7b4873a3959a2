"""The dependency graph: which transaction must come before which other, and why. The kinds of edges from A to B are:

* ``ww``: B overwrote, or appended directly after, what A wrote.
* ``wr``: B read what A wrote.
* ``rw``: A did not see what B wrote (an *anti-dependency*).
* ``next``: A read and overwrote a version that B also replaced. If writers of a key must not overlap (snapshot
  isolation and above), A came first.
* ``process``: one client ran A and then B.
* ``time``: A returned before B was called.

Transactions have the numbers 0 to n-1. Higher nodes are auxiliary *joints*: if m transactions each precede n others,
the m have edges to one joint, which has edges of kind ``on`` to the n. This takes m + n edges instead of m * n.
"""

from collections import deque
from collections.abc import Iterable, Sequence

from harness.checkers.linearizability.history import Op

WW, WR, RW, PROCESS, TIME, ON, NEXT = range(7)
KIND_BITS = 3
KIND_MASK = (1 << KIND_BITS) - 1
NAMES = ("ww", "wr", "rw", "process", "time", "on", "next")

SMALL_GROUP = 3
"""Groups of up to this size are connected directly, without a joint."""


class Graph:
    """``out[node]`` lists the node's edges, each encoded as ``target << KIND_BITS | kind``."""

    def __init__(self, transactions: int) -> None:
        self.transactions = transactions
        self.out: list[list[int]] = [[] for _ in range(transactions)]

    def joint(self) -> int:
        self.out.append([])
        return len(self.out) - 1

    def edge(self, source: int, kind: int, target: int) -> None:
        self.out[source].append(target << KIND_BITS | kind)

    def all_to_all(self, sources: Sequence[int], kind: int, targets: Sequence[int]) -> None:
        """An edge from each source to each target but itself."""
        if len(sources) <= 1 or len(targets) <= 1 or len(sources) * len(targets) <= SMALL_GROUP**2:
            for source in sources:
                for target in targets:
                    if source != target:
                        self.edge(source, kind, target)
        elif set(targets).isdisjoint(sources):
            joint = self.joint()
            for source in sources:
                self.edge(source, kind, joint)
            for target in targets:
                self.edge(joint, ON, target)
        else:
            self._all_to_all_others(sources, kind, targets)

    def _all_to_all_others(self, sources: Sequence[int], kind: int, targets: Sequence[int]) -> None:
        """One chain of joints leads to all targets before an index, and another to all after it.

        That way, a source which is also a target can skip itself.
        """
        index_of = {target: at for at, target in enumerate(targets)}
        up_to = [self.joint() for _ in targets]
        from_on = [self.joint() for _ in targets]
        for at, target in enumerate(targets):
            self.edge(up_to[at], ON, target)
            self.edge(from_on[at], ON, target)
            if at:
                self.edge(up_to[at], ON, up_to[at - 1])
                self.edge(from_on[at - 1], ON, from_on[at])
        for source in sources:
            own = index_of.get(source)
            if own is None:
                self.edge(source, kind, from_on[0])
                continue
            if own:
                self.edge(source, kind, up_to[own - 1])
            if own + 1 < len(targets):
                self.edge(source, kind, from_on[own + 1])

    def add_process_order(self, ops: Sequence[Op], numbers: Iterable[int]) -> None:
        """Add an edge from each transaction to the next one of the same client."""
        last: dict[object, int] = {}
        for number in numbers:
            process = ops[number].process
            before = last.get(process)
            if before is not None and ops[before].ret < ops[number].call:
                self.edge(before, PROCESS, number)
            last[process] = number

    def add_time(self, ops: Sequence[Op], numbers: Sequence[int]) -> None:
        """Connect each transaction to all that were called after it returned, with a linear number of edges.

        A chain of joints stands for instants in time order. A transaction has an edge to the first instant after its
        return, and one from the last instant before its call.
        """
        calls = sorted(numbers, key=lambda number: ops[number].call)
        returns = sorted((number for number in numbers if not ops[number].pending), key=lambda number: ops[number].ret)
        unconnected = deque(returns)
        instant: int | None = None
        for number in calls:
            call = ops[number].call
            if unconnected and ops[unconnected[0]].ret < call:
                previous = instant
                instant = self.joint()
                if previous is not None:
                    self.edge(previous, ON, instant)
                while unconnected and ops[unconnected[0]].ret < call:
                    self.edge(unconnected.popleft(), TIME, instant)
            if instant is not None:
                self.edge(instant, ON, number)


def nodes_behind_cycles(graph: Graph, kinds: int) -> list[int]:
    """The nodes in or after a cycle of these kinds of edges (as bits); empty if there is none."""
    out = graph.out
    in_degree = [0] * len(out)
    chosen = [kinds >> kind & 1 for kind in range(KIND_MASK + 1)]
    for edges in out:
        for edge in edges:
            if chosen[edge & KIND_MASK]:
                in_degree[edge >> KIND_BITS] += 1
    ready = [node for node, count in enumerate(in_degree) if not count]
    for node in ready:  # grows as nodes lose their last incoming edge
        for edge in out[node]:
            if chosen[edge & KIND_MASK]:
                target = edge >> KIND_BITS
                in_degree[target] -= 1
                if not in_degree[target]:
                    ready.append(target)
    if len(ready) == len(out):
        return []
    return [node for node, count in enumerate(in_degree) if count]


def components(graph: Graph, kinds: int, nodes: Sequence[int]) -> list[list[int]]:
    """The strongly connected components of more than one node, among these nodes.

    This is Tarjan's algorithm without recursion.
    """
    out = graph.out
    chosen = [kinds >> kind & 1 for kind in range(KIND_MASK + 1)]
    inside = set(nodes)
    index: dict[int, int] = {}  # the order of discovery
    low: dict[int, int] = {}  # the lowest index on the stack that a node is known to reach
    stack: list[int] = []
    on_stack: set[int] = set()
    components: list[list[int]] = []
    for root in nodes:
        if root in index:
            continue
        index[root] = low[root] = len(index)
        stack.append(root)
        on_stack.add(root)
        work = [(root, iter(out[root]))]  # the call stack: each node with its remaining edges
        while work:
            node, edges = work[-1]
            for edge in edges:
                target = edge >> KIND_BITS
                if target not in inside or not chosen[edge & KIND_MASK]:
                    continue
                if target not in index:
                    index[target] = low[target] = len(index)
                    stack.append(target)
                    on_stack.add(target)
                    work.append((target, iter(out[target])))
                    break
                if target in on_stack and index[target] < low[node]:
                    low[node] = index[target]
            else:  # all edges are done, so return to the parent
                work.pop()
                if work:
                    parent, _ = work[-1]
                    low[parent] = min(low[parent], low[node])
                if low[node] == index[node]:
                    part = _pop_through(stack, node)
                    on_stack.difference_update(part)
                    if len(part) > 1:
                        components.append(part)
    return components


def _pop_through(stack: list[int], node: int) -> list[int]:
    popped = [stack.pop()]
    while popped[-1] != node:
        popped.append(stack.pop())
    return popped
