"""Tracks which operator actions remain to be undone, and which nodes they have removed from the cluster."""

from collections import Counter
from collections.abc import Mapping, Sequence

from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from nemesis.draws import Draw, choice
from nemesis.faults.clients import DONE, RUNNING
from nemesis.search_memory.tuning import (
    EPISODES_BEFORE_SMALL_CLUSTERS,
    MOST_FAILED_TRIES,
    MOST_REPAIRS,
    RARELY,
    SMALLEST_CLUSTER,
    SOMETIMES,
    USUALLY,
)


class Operator:
    """Decides when an episode must run a particular action.

    Some runs remove nodes at their start and leave them out for most of the run. A node that remembers the wrong
    membership does harm only in later elections and partitions, which a prompt undo would never reach. A few runs go down to
    two members or one, where quorums are special cases. Most stimuli need three, so those runs soon grow again.
    """

    def __init__(
        self, offer: Offer, nodes: Sequence[str], knowledge: Knowledge, draw: Draw, fewest: int = SMALLEST_CLUSTER
    ) -> None:
        """``fewest``: the smallest number of members to go down to."""
        self.removed: list[str] = []
        """The nodes that an action is known to have removed."""
        self._offer = offer
        self._nodes = nodes
        self._draw = draw
        self._to_undo: dict[tuple[str, str], int] = {}
        """(action, node) that would undo an earlier action -> attempts so far."""
        self._refused: set[tuple[str, str]] = set()
        """(action, node) of each undo that has failed since the action that it undoes was last run."""
        self._repairs: Counter[str] = Counter()
        """Node -> the actions that were run to get it verified again, since it last was."""
        self._undo_chance = choice(draw, (USUALLY, USUALLY, SOMETIMES))
        """The chance that the next episode undoes an action. It is low in some runs, so that changes accumulate."""
        self._vacancies = self._choose_vacancies(knowledge, fewest)
        """How many nodes this run removes at its start."""
        self._removal_tries = self._vacancies + 1  # a system may refuse to become so small

    def _choose_vacancies(self, knowledge: Knowledge, fewest: int) -> int:
        removals = self._offer.removals()
        if not removals or any(knowledge.is_costly(removal, self._offer) for removal in removals):
            return 0

        def counts_down_to(members: int) -> list[str]:
            spare = max(0, len(self._nodes) - members)
            return [str(count) for count in range(spare + 1)]

        usual = counts_down_to(SMALLEST_CLUSTER)
        counts = usual if knowledge.known.episodes < EPISODES_BEFORE_SMALL_CLUSTERS else counts_down_to(fewest)
        return int(knowledge.choose("removed nodes", counts, self._draw, favoured=usual)) if len(counts) > 1 else 0

    def next_repair(self, excused: Mapping[str, str]) -> tuple[str, str] | None:
        """An action and its node, if that node is excused from verifications only because an outcome is in doubt.

        ``excused``: node -> the action that may have removed it. Until an undo succeeds, no check would notice that the
        node is stuck or has diverged. A system may refuse to add a node that it still has, so that is then removed first.
        """
        self._repairs = Counter({node: self._repairs[node] for node in excused})
        for undo, removal in self._offer.additions().items():
            for node, action in excused.items():
                is_known = node in self.removed and (undo, node) in self._to_undo and not self._repairs[node]
                if action != removal or is_known or self._repairs[node] >= MOST_REPAIRS:
                    continue
                self._repairs[node] += 1
                may_be_member = (undo, node) in self._refused and node not in self.removed
                return removal if may_be_member else undo, node
        return None

    def next_action(self) -> tuple[str, str] | None:
        """The action and the node for the next episode, or None if the search may choose freely."""
        if self._is_small() and len(self.removed) >= self._vacancies:
            self._removal_tries = 0
        if len(self.removed) < self._vacancies and self._removal_tries:
            self._removal_tries -= 1
            members = [node for node in self._nodes if node not in self.removed]
            return choice(self._draw, self._offer.removals()), choice(self._draw, members)
        return self._next_undo()

    def _is_small(self) -> bool:
        return len(self._nodes) - len(self.removed) < SMALLEST_CLUSTER

    def _next_undo(self) -> tuple[str, str] | None:
        """Usually the oldest pending undo. One that would fill a vacancy comes last, and rarely."""
        staying_out = self.removed[: self._vacancies]
        due = [(action, node) for action, node in self._to_undo if node not in staying_out]
        candidates = due or list(self._to_undo)
        chance = self._undo_chance if due else RARELY
        if self._is_small():
            chance = 1 if due else SOMETIMES
        if not candidates or self._draw() >= chance:
            return None
        undo = candidates[0]
        self._to_undo[undo] += 1
        if self._to_undo[undo] >= MOST_FAILED_TRIES:
            del self._to_undo[undo]
        return undo

    def note(self, action: str, outcomes: Mapping[str, str]) -> None:
        """Record the outcome of an action on each of its nodes."""
        removals = self._offer.removals()
        for node, outcome in outcomes.items():
            if outcome == DONE:
                self._to_undo.pop((action, node), None)
                if action in removals and node not in self.removed:
                    self.removed.append(node)
                elif self._offer.undoes.get(action) in removals and node in self.removed:
                    self.removed.remove(node)
            elif outcome != RUNNING:
                self._refused.add((action, node))
            tried = (
                0 if outcome == DONE else MOST_FAILED_TRIES - 1
            )  # a failed action may still have taken effect, so undo it once
            for undo, undone in self._offer.undoes.items():
                if undone == action:
                    self._to_undo[undo, node] = tried
                    self._refused.discard((undo, node))
