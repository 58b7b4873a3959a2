"""Collects the candidate lines of an explanation, by walking back from the violation.

The walk begins with the *roots*, on which the violation depends directly. Each has a *weight* of at most 1. An event on
which a line depends gets that line's weight times the dependence's strength, so weights fall with every step. As in
Dijkstra's algorithm, the heaviest candidate is visited next, and each event keeps the weight of its strongest path.
"""

from collections.abc import Hashable
from heapq import heappop, heappush
from itertools import count

from harness.failures.explaining.clues import (
    Clue,
    Clues,
    Fact,
    identity_of,
)
from harness.failures.explaining.dependences import dependences_of
from harness.failures.explaining.node_state import dependences_of_state
from harness.failures.explaining.scene import Scene

LEAST_WEIGHT = 0.3
MAX_CLUES = 200


class _Candidates:
    """A priority queue. Among equal weights, the oldest entry comes first."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Clue | Fact]] = []
        self._serials = count()

    def __bool__(self) -> bool:
        return bool(self._heap)

    def add(self, weight: float, candidate: Clue | Fact) -> None:
        if weight >= LEAST_WEIGHT:
            heappush(self._heap, (-weight, next(self._serials), candidate))

    def pop_heaviest(self) -> tuple[float, Clue | Fact]:
        negative_weight, _, candidate = heappop(self._heap)
        return -negative_weight, candidate


def walk(scene: Scene, roots: Clues) -> list[Clue]:
    """The roots and what they depend on, the heaviest first."""
    candidates = _Candidates()
    for root in roots.lines:
        candidates.add(root.weight, root)
    for state in roots.states:
        for strength, fact in dependences_of_state(scene, state):
            candidates.add(state.weight * strength, fact)

    heaviest_roots = {root.identity: root for root in sorted(roots.lines, key=lambda root: root.weight)}
    found: dict[Hashable, Clue] = {}
    while candidates and len(found) < MAX_CLUES:
        weight, candidate = candidates.pop_heaviest()
        identity = candidate.identity if isinstance(candidate, Clue) else identity_of(candidate)
        if identity in found:
            continue
        if not isinstance(candidate, Clue):  # a root's own wording says more than the usual line
            candidate = heaviest_roots.get(identity) or scene.clue(weight, candidate)
        found[identity] = candidate._replace(weight=weight)
        if not roots.has_mechanism:
            for strength, fact in dependences_of(scene, candidate.about):
                candidates.add(weight * strength, fact)
    return list(found.values())
