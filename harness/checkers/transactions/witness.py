"""Search for an order of each key's writes that makes a history serializable or snapshot-isolated.

Reads of a register do not reveal the order of its writes, so a dependency graph without cycles proves nothing. For
every two writers A and B of a key, either A and all its readers precede B, or the reverse. A level holds exactly if
these choices can be made without creating a cycle (Papadimitriou's polygraph). For snapshot isolation, each transaction
is split into a start node, where it reads, and a commit node, and two writers of a key must not overlap.

The problem is NP-complete. The search keeps one topological order, makes a choice only where that order is wrong, and
on a conflict jumps back to the latest choice involved. It is exact within its budget of steps.
"""

import heapq
from collections import deque
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec

from harness.checkers.linearizability.history import show_value
from harness.checkers.linearizability.search import DEFAULT_STEPS
from harness.checkers.transactions.dependencies import Dependencies
from harness.checkers.transactions.graph import KIND_BITS, KIND_MASK, ON, RW
from harness.checkers.transactions.observed import Anomaly

MAX_CASES = 6
"""How many of the failed choices an explanation lists."""


def order_writes(
    found: Dependencies, kinds: int, *, snapshots: bool = False, steps: int = DEFAULT_STEPS
) -> bool | Anomaly | None:
    """True if a legal order exists, the anomaly if none does, and None if the budget ran out.

    Keys in ``found.unsuitable`` are ignored, so True proves the level only if there are none.
    """
    return _Search(found, kinds, snapshots, steps).run()


class _Choice(NamedTuple):
    """``first`` writes ``key`` before ``second``."""

    key: Any
    first: int
    second: int


class _Case(NamedTuple):
    """Choices that together close a cycle."""

    choices: tuple[_Choice, ...]
    cycle: list[int]


class _Decision(msgspec.Struct):
    current: _Choice
    untried: list[_Choice]
    edges: list[tuple[int, int]] = []
    """The edges that the current choice added."""
    blamed: set[int] = set()
    """The earlier decisions, by depth, that ruled out the choices tried so far."""
    cases: list[_Case] = []
    """Failed choices, each with the cycle that it closed."""


class _Search:
    def __init__(self, found: Dependencies, kinds: int, snapshots: bool, steps: int) -> None:
        self.ops = found.observed.ops
        self.steps = steps
        self.size = len(found.graph.out)
        self.start = self.size if snapshots else 0
        """The offset of the start nodes: transaction n has the start node ``n + start`` and the commit node ``n``."""
        self.out = self._known_edges(found, kinds)
        self.order = self._by_time()
        self.position = [0] * len(self.out)
        for at, node in enumerate(self.order):
            self.position[node] = at
        self.decisions: list[_Decision] = []
        self.depth_of: dict[tuple[int, int], int] = {}
        self.writers: dict[Any, list[int]] = {}
        self.readers: dict[tuple[Any, int], list[int]] = {}
        happened = set(found.happened)
        for name, key in found.observed.keys.items():
            if name in found.unsuitable:
                continue
            self.writers[name] = [number for number in key.final if number in happened]
            if key.is_list:
                continue
            for reader, version in key.reads:
                self.readers.setdefault((name, key.writer.get(version, -1)), []).append(reader)

    def _known_edges(self, found: Dependencies, kinds: int) -> list[list[int]]:
        count = len(self.ops)
        start = self.start
        out: list[list[int]] = [[] for _ in range(self.size)]
        if start:
            out += [[number] for number in range(count)]
        for node, edges in enumerate(found.graph.out):
            for edge in edges:
                kind = edge & KIND_MASK
                target = edge >> KIND_BITS
                if kinds >> kind & 1:
                    from_node = node + start if kind == RW else node
                    to_node = target if kind in (RW, ON) else target + start
                    out[from_node].append(to_node)
        return out

    def _by_time(self) -> list[int]:
        """A topological order that stays as close to real time as the known edges allow."""
        times = [op.call if op.pending else op.ret for op in self.ops]
        joint_times = [-1] * (self.size - len(times))  # the graph's auxiliary nodes go as early as they can
        times = times + joint_times + times  # commit nodes, joints, start nodes
        waiting = [0] * len(self.out)
        for targets in self.out:
            for target in targets:
                waiting[target] += 1
        ready = sorted((times[node], node) for node, count in enumerate(waiting) if not count)
        order = []
        while ready:
            node = heapq.heappop(ready)[1]
            order.append(node)
            for target in self.out[node]:
                waiting[target] -= 1
                if not waiting[target]:
                    heapq.heappush(ready, (times[target], target))
        return order

    def run(self) -> bool | Anomaly | None:
        """Repair neighbouring writers that the current order does not separate, until none are left."""
        if len(self.order) < len(self.out):
            return Anomaly("no-write-order", (), None, "the dependencies form a cycle")
        position = self.position
        while True:
            wrong = []
            for key, writers in self.writers.items():
                writers.sort(key=position.__getitem__)
                pairs = (_Choice(key, first, second) for first, second in pairwise(writers))
                wrong += [pair for pair in pairs if not self._holds(pair)]
            if not wrong:
                return True
            self.steps -= len(self.ops)
            for pair in sorted(wrong, key=lambda pair: position[pair.second]):
                choices = sorted((pair, _Choice(pair.key, pair.second, pair.first)), key=self._unlikeliness)
                if not any(map(self._holds, choices)) and (outcome := self._decide(choices)) is not True:
                    return outcome

    def _edges(self, choice: _Choice) -> Iterator[tuple[int, int]]:
        yield choice.first, choice.second + self.start
        for reader in self.readers.get((choice.key, choice.first), ()):
            if reader != choice.second:
                yield reader + self.start, choice.second

    def _holds(self, choice: _Choice) -> bool:
        return all(self.position[source] < self.position[target] for source, target in self._edges(choice))

    def _unlikeliness(self, choice: _Choice) -> tuple[bool, int]:
        """Try the order of real time first; of concurrent writes, the one that was read later probably came later."""
        seen = (choice.first, *self.readers.get((choice.key, choice.first), ()))
        return self.ops[choice.second].ret < self.ops[choice.first].call, max(self.ops[item].call for item in seen)

    def _decide(self, choices: list[_Choice]) -> bool | Anomaly | None:
        """Make one of the choices, or else revise an earlier decision."""
        decisions = self.decisions
        decisions.append(_Decision(choices[0], choices))
        while self.steps > 0:
            decision = decisions[-1]
            if decision.untried:
                if self._try(decision, decision.untried.pop(0)):
                    return True
                continue
            if not decision.blamed:
                return self._anomaly(decision.cases)
            depth = max(decision.blamed)
            while len(decisions) > depth + 1:
                self._undo(decisions.pop())
            earlier = decisions[depth]
            self._undo(earlier)
            earlier.blamed |= decision.blamed - {depth}
            assumed = earlier.current
            earlier.cases += [_Case((assumed, *choices), path) for choices, path in decision.cases]
            del earlier.cases[MAX_CASES + 1 :]
        return None

    def _try(self, decision: _Decision, choice: _Choice) -> bool:
        depth = len(self.decisions) - 1
        decision.current = choice
        for source, target in self._edges(choice):
            path = self._reorder(source, target)
            if path:
                decision.blamed |= {self.depth_of.get(edge, depth) for edge in pairwise(path)} - {depth}
                decision.cases.append(_Case((choice,), path))
                self._undo(decision)
                return False
            if target not in self.out[source]:
                self.out[source].append(target)
                self.depth_of[source, target] = depth
                decision.edges.append((source, target))
        return True

    def _undo(self, decision: _Decision) -> None:
        """Remove the edges that the decision added. The topological order stays valid."""
        while decision.edges:
            source, target = decision.edges.pop()
            self.out[source].pop()
            del self.depth_of[source, target]

    def _reorder(self, source: int, target: int) -> list[int]:
        """Move ``target`` and its successors behind ``source``. If that is impossible, return the path between them."""
        position = self.position
        low = position[target]
        high = position[source]
        self.steps -= 1 + max(0, high - low)
        if high < low:
            return []
        parent = {target: target}
        queue = deque([target])
        while queue and source not in parent:
            node = queue.popleft()
            for after in self.out[node]:
                if position[after] <= high and after not in parent:
                    parent[after] = node
                    queue.append(after)
        if source in parent:
            path = [source]
            while path[-1] != target:
                path.append(parent[path[-1]])
            return path[::-1]
        self.order[low : high + 1] = window = sorted(self.order[low : high + 1], key=parent.__contains__)
        for at, node in enumerate(window, low):
            position[node] = at
        return []

    def _anomaly(self, cases: list[_Case]) -> Anomaly:
        names: dict[int, str] = {}

        def name(number: int) -> str:
            return names.setdefault(number, f"T{len(names) + 1}")

        lines = []
        for choices, path in cases[:MAX_CASES]:
            numbers = dict.fromkeys(node % self.size for node in path if node % self.size < len(self.ops))
            order = " and ".join(f"{name(a)} wrote {show_value(key)} before {name(b)}" for key, a, b in choices)
            cycle = [name(number) for number in numbers]
            lines.append(f"if {order}, there is a cycle {' → '.join([*cycle, cycle[0]])}")
        more = "; all other orders fail too" if len(cases) > MAX_CASES else ""
        first_choice = cases[0].choices[0]
        return Anomaly("no-write-order", tuple(names), first_choice.key, "; ".join(lines) + more)
