"""Search for an order of each key's writes that makes a history serializable or snapshot-isolated.

Reads of a register do not reveal the order of its writes, so a dependency graph without cycles proves nothing. For
every two writers A and B of a key, either A and all its readers precede B, or the reverse. A level holds exactly if
these choices can be made without creating a cycle (Papadimitriou's polygraph). For snapshot isolation, each transaction
is split into a start node, where it reads, and a commit node, and two writers of a key must not overlap.

The problem is NP-complete. The search keeps one topological order, makes a choice only where that order is wrong, and
on a conflict jumps back to the latest choice involved. It is exact within its budget of steps.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec

from harness.checkers.linearizability.history import show_value
from harness.checkers.linearizability.search import DEFAULT_STEPS
from harness.checkers.transactions.dependencies import Dependencies
from harness.checkers.transactions.graph import KIND_BITS, KIND_MASK, ON, RW
from harness.checkers.transactions.observed import Anomaly
from harness.checkers.transactions.ordered_graph import OrderedGraph

MAX_CASES = 6
"""How many of the failed choices an explanation lists."""
_BEFORE_ALL = -1


def order_writes(
    found: Dependencies, kinds: int, *, snapshots: bool = False, steps: int = DEFAULT_STEPS
) -> bool | Anomaly | None:
    """True if a legal order exists, the anomaly if none does, and None if the budget ran out.

    ``kinds``: the kinds of known edges that the order must respect, as a bit mask (``cycles.py``).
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
    """The order of one pair of writers. Its *depth* is its index in the search's stack of decisions."""

    current: _Choice
    untried: list[_Choice]
    edges: list[tuple[int, int]] = []
    """The edges that the current choice added."""
    blamed: set[int] = set()
    """The earlier decisions, by depth, that ruled out the choices tried so far."""
    cases: list[_Case] = []
    """Failed choices, each with the cycle that it closed."""


class _Search:
    """The graph's nodes are the transactions' commits, then the joints (``graph.py``), then the transactions' starts.

    Transaction n commits at node n, and starts at node ``n + start_offset``. Without snapshots that is the same node.
    """

    def __init__(self, found: Dependencies, kinds: int, snapshots: bool, steps: int) -> None:
        self.ops = found.observed.ops
        self.steps_left = steps
        self.start_offset = len(found.graph.out) if snapshots else 0
        self.graph = OrderedGraph(self._known_edges(found, kinds), self._node_times(found))
        self.decisions: list[_Decision] = []
        self.depth_of: dict[tuple[int, int], int] = {}
        """Edge -> the depth of the decision that added it. Known edges are not in here."""
        self.writers: dict[Any, list[int]] = {}
        """Key -> the transactions that wrote it."""
        self.readers: dict[tuple[Any, int], list[int]] = {}
        """(register, writer) -> the transactions that read that write. The known edges place all other readers."""
        happened = set(found.happened)
        for name, key in found.observed.keys.items():
            if name in found.unsuitable:
                continue
            self.writers[name] = [number for number in key.final if number in happened]
            if key.is_list:
                continue
            for reader, version in key.reads:
                if version in key.writer:
                    self.readers.setdefault((name, key.writer[version]), []).append(reader)

    def _known_edges(self, found: Dependencies, kinds: int) -> list[list[int]]:
        """If A missed B's write (``rw``), A started before B committed. Otherwise A committed before B started."""
        offset = self.start_offset
        successors: list[list[int]] = [[] for _ in found.graph.out]
        if offset:
            successors += [[commit] for commit in range(len(self.ops))]  # each start precedes its own commit
        for node, edges in enumerate(found.graph.out):
            for edge in edges:
                kind = edge & KIND_MASK
                target = edge >> KIND_BITS
                if not kinds >> kind & 1:
                    continue
                if kind == RW:
                    successors[node + offset].append(target)
                elif kind == ON:  # leaves a joint; with snapshots, only ``rw`` edges lead into joints
                    successors[node].append(target)
                else:
                    successors[node].append(target + offset)
        return successors

    def _node_times(self, found: Dependencies) -> list[int]:
        """Real time is the best first guess at the order. Joints go as early as they can."""
        times = [op.call if op.pending else op.ret for op in self.ops]
        joint_times = [_BEFORE_ALL] * (len(found.graph.out) - len(times))
        return times + joint_times + times

    def run(self) -> bool | Anomaly | None:
        """Decide the order of overlapping writers until none are left. A decision may make others overlap."""
        if self.graph.is_cyclic:
            return Anomaly("no-write-order", (), None, "the dependencies form a cycle")
        while overlapping := self._overlapping_writers():
            self.steps_left -= len(self.ops)
            for pair in overlapping:
                choices = [pair, _Choice(pair.key, pair.second, pair.first)]
                if any(map(self._holds, choices)):  # an earlier decision has separated them
                    continue
                outcome = self._decide(sorted(choices, key=self._unlikeliness))
                if outcome is not True:
                    return outcome
        return True

    def _overlapping_writers(self) -> list[_Choice]:
        """The consecutive writers of a key whose edges the current order breaks, earliest first.

        If there are none, the edges of all other pairs hold by transitivity, and the order is legal.
        """
        position = self.graph.position
        overlapping = []
        for key, writers in self.writers.items():
            writers.sort(key=position.__getitem__)
            pairs = (_Choice(key, first, second) for first, second in pairwise(writers))
            overlapping += [pair for pair in pairs if not self._holds(pair)]
        return sorted(overlapping, key=lambda pair: position[pair.second])

    def _edges(self, choice: _Choice) -> Iterator[tuple[int, int]]:
        """The first writer commits before the second starts, and its readers start before the second commits."""
        yield choice.first, choice.second + self.start_offset
        for reader in self.readers.get((choice.key, choice.first), ()):
            if reader != choice.second:
                yield reader + self.start_offset, choice.second

    def _holds(self, choice: _Choice) -> bool:
        position = self.graph.position
        return all(position[source] < position[target] for source, target in self._edges(choice))

    def _unlikeliness(self, choice: _Choice) -> tuple[bool, int]:
        """Try the order of real time first; of concurrent writes, the one that was read later probably came later."""
        against_real_time = self.ops[choice.second].ret < self.ops[choice.first].call
        users = (choice.first, *self.readers.get((choice.key, choice.first), ()))
        last_used = max(self.ops[number].call for number in users)
        return against_real_time, last_used

    def _decide(self, choices: list[_Choice]) -> bool | Anomaly | None:
        """Make one of the choices, or else revise an earlier decision.

        Returns True if either worked, the anomaly if no decision is left to revise, and None if the budget ran out.
        """
        self.decisions.append(_Decision(current=choices[0], untried=choices))
        while self.steps_left > 0:
            decision = self.decisions[-1]
            if decision.untried:
                if self._try(decision, decision.untried.pop(0)):
                    return True
            elif decision.blamed:
                self._jump_back(decision)
            else:
                return self._anomaly(decision.cases)
        return None

    def _jump_back(self, failed: _Decision) -> None:
        """Undo everything from the latest blamed decision on. That one inherits the remaining blame and the cases.

        The decisions after it added no edge to the cycles, so changing them could not help.
        """
        depth = max(failed.blamed)
        culprit = self.decisions[depth]
        while self.decisions[-1] is not culprit:
            self._undo(self.decisions.pop())
        self._undo(culprit)
        culprit.blamed |= failed.blamed - {depth}
        culprit.cases += [_Case((culprit.current, *case.choices), case.cycle) for case in failed.cases]
        del culprit.cases[MAX_CASES + 1 :]  # one more than is listed shows that there are others

    def _try(self, decision: _Decision, choice: _Choice) -> bool:
        """Add the choice's edges. If one closes a cycle, blame the decisions on it, add none and return False."""
        graph = self.graph
        depth = len(self.decisions) - 1
        decision.current = choice
        for source, target in self._edges(choice):
            nodes_to_reorder = max(0, graph.position[source] - graph.position[target])
            self.steps_left -= 1 + nodes_to_reorder
            cycle = graph.put_before(source, target)
            if cycle:
                involved = {self.depth_of[edge] for edge in pairwise(cycle) if edge in self.depth_of}
                decision.blamed |= involved - {depth}
                decision.cases.append(_Case((choice,), cycle))
                self._undo(decision)
                return False
            if target not in graph.successors[source]:
                graph.successors[source].append(target)
                self.depth_of[source, target] = depth
                decision.edges.append((source, target))
        return True

    def _undo(self, decision: _Decision) -> None:
        """Remove the latest decision's edges, which are the last ones in their lists."""
        while decision.edges:
            source, target = decision.edges.pop()
            self.graph.successors[source].pop()
            del self.depth_of[source, target]

    def _transactions_on(self, path: list[int]) -> list[int]:
        """Each transaction that starts or commits on the path, once. Joints are left out."""
        numbers = (node - self.start_offset if node >= self.start_offset else node for node in path)
        return list(dict.fromkeys(number for number in numbers if number < len(self.ops)))

    def _anomaly(self, cases: list[_Case]) -> Anomaly:
        names: dict[int, str] = {}

        def name(number: int) -> str:
            return names.setdefault(number, f"T{len(names) + 1}")

        lines = []
        for choices, path in cases[:MAX_CASES]:
            order = " and ".join(f"{name(a)} wrote {show_value(key)} before {name(b)}" for key, a, b in choices)
            cycle = [name(number) for number in self._transactions_on(path)]
            lines.append(f"if {order}, there is a cycle {' → '.join([*cycle, cycle[0]])}")
        more = "; all other orders fail too" if len(cases) > MAX_CASES else ""
        first_choice = cases[0].choices[0]
        return Anomaly("no-write-order", tuple(names), first_choice.key, "; ".join(lines) + more)
