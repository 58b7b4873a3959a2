"""The dependency graph: which transaction must come before which other, and why.

Edges
* ``ww``: the second one overwrote, or appended directly after, what the first one wrote.
* ``wr``: the second one saw what the first one wrote.
* ``rw``: the first one did not see what the second one wrote (an *anti-dependency*).
* ``next``: the first one had seen what the second one replaced, and replaced it itself. Where writers of a key must not overlap
  (from snapshot isolation on) it came first.
* ``process``: one client, one after the other. ``time``: the first had returned before the second was called.

Transactions have the numbers 0 to n-1. Higher nodes are *joints*: if each of many transactions precedes each of many
others, all lead to a joint, which leads on by edges of the kind ``on``. So the graph stays as small as the history.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.checkers.linearizability.history import Op

WW, WR, RW, PROCESS, TIME, ON, NEXT = range(7)
KIND_BITS = 3
KIND_MASK = (1 << KIND_BITS) - 1
NAMES = ("ww", "wr", "rw", "process", "time", "on", "next")

FEW = 3


class Graph:
    """``out[node]``: its edges, each ``target << KIND_BITS | kind``."""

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
        if len(sources) <= 1 or len(targets) <= 1 or len(sources) * len(targets) <= FEW * FEW:
            for source in sources:
                for target in targets:
                    if source != target:
                        self.edge(source, kind, target)
            return
        place = {target: at for at, target in enumerate(targets)}
        both = [source for source in sources if source in place]
        if not both:
            joint = self.joint()
            for source in sources:
                self.edge(source, kind, joint)
            for target in targets:
                self.edge(joint, ON, target)
            return
        # One chain of joints leads to all targets before an index, and another to all after it, so a source can skip
        # itself.
        up_to = [self.joint() for _ in targets]
        from_on = [self.joint() for _ in targets]
        for at, target in enumerate(targets):
            self.edge(up_to[at], ON, target)
            self.edge(from_on[at], ON, target)
            if at:
                self.edge(up_to[at], ON, up_to[at - 1])
                self.edge(from_on[at - 1], ON, from_on[at])
        for source in sources:
            own = place.get(source)
            if own is None:
                self.edge(source, kind, from_on[0])
                continue
            if own:
                self.edge(source, kind, up_to[own - 1])
            if own + 1 < len(targets):
                self.edge(source, kind, from_on[own + 1])

    def add_process_order(self, ops: Sequence[Op], numbers: Iterable[int]) -> None:
        """From each transaction to the next one of the same client."""
        last: dict[object, int] = {}
        for number in numbers:
            process = ops[number].process
            before = last.get(process)
            if before is not None and ops[before].ret < ops[number].call:
                self.edge(before, PROCESS, number)
            last[process] = number

    def add_time(self, ops: Sequence[Op], numbers: Sequence[int]) -> None:
        """From each transaction to all that were called after it had returned, by way of joints in the order of time."""
        calls = sorted(numbers, key=lambda number: ops[number].call)
        returns = sorted((number for number in numbers if not ops[number].pending), key=lambda number: ops[number].ret)
        at = 0
        latest = -1
        for number in calls:
            call = ops[number].call
            if at < len(returns) and ops[returns[at]].ret < call:
                joint = self.joint()
                if latest >= 0:
                    self.edge(latest, ON, joint)
                latest = joint
                while at < len(returns) and ops[returns[at]].ret < call:
                    self.edge(returns[at], TIME, joint)
                    at += 1
            if latest >= 0:
                self.edge(latest, ON, number)


def left_over(graph: Graph, kinds: int) -> list[int]:
    """The nodes in or after a cycle of these kinds of edges (as bits); empty if there is none."""
    out = graph.out
    missing = [0] * len(out)
    chosen = [kinds >> kind & 1 for kind in range(KIND_MASK + 1)]
    for edges in out:
        for edge in edges:
            if chosen[edge & KIND_MASK]:
                missing[edge >> KIND_BITS] += 1
    free = [node for node, count in enumerate(missing) if not count]
    done = 0
    while free:
        node = free.pop()
        done += 1
        for edge in out[node]:
            if chosen[edge & KIND_MASK]:
                target = edge >> KIND_BITS
                missing[target] -= 1
                if not missing[target]:
                    free.append(target)
    return [] if done == len(out) else [node for node, count in enumerate(missing) if count]


def components(graph: Graph, kinds: int, nodes: Sequence[int]) -> list[list[int]]:
    """The strongly connected parts, of more than one node, among these nodes (Tarjan's algorithm without recursion)."""
    out = graph.out
    chosen = [kinds >> kind & 1 for kind in range(KIND_MASK + 1)]
    inside = set(nodes)
    index: dict[int, int] = {}
    low: dict[int, int] = {}
    stack: list[int] = []
    on_stack: set[int] = set()
    found: list[list[int]] = []
    for root in nodes:
        if root in index:
            continue
        index[root] = low[root] = len(index)
        stack.append(root)
        on_stack.add(root)
        work = [(root, iter(out[root]))]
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
            else:
                work.pop()
                if work and low[node] < low[work[-1][0]]:
                    low[work[-1][0]] = low[node]
                if low[node] == index[node]:
                    part = []
                    while True:
                        member = stack.pop()
                        on_stack.discard(member)
                        part.append(member)
                        if member == node:
                            break
                    if len(part) > 1:
                        found.append(part)
    return found
