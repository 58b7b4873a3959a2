"""The rules of the checks `agreement` and `votes`, for steps whose order is known."""

from collections import defaultdict
from typing import NamedTuple

from harness.programs.consensus.strategy.states import ALL_INSTANCES, RESTARTED
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED

Ballot = tuple[int, ...]


class Step(NamedTuple):
    time_ns: int
    kind: str
    node: int
    instance: str = ""
    ballot: Ballot = ()
    value: str = ""


class Safety:
    def __init__(self) -> None:
        self.acceptors: list[int] = []
        self.violation = ""
        self.steps: list[Step] = []
        self._unfinished: dict[int, list[Step]] = defaultdict(list)
        """A crash may lose these, so they do not count yet."""
        self._promised: dict[tuple[str, int], Ballot] = {}
        self._begun: dict[str, set[Ballot]] = defaultdict(set)
        self._voters: dict[str, dict[Ballot, set[int]]] = defaultdict(dict)
        self._values: dict[tuple[str, Ballot], str] = {}
        self._learned: dict[str, str] = {}

    @property
    def _quorum(self) -> int:
        return len(self.acceptors) // 2 + 1

    def add(self, time_ns: int, kind: str, node: int, instance: str, ballot: Ballot, value: str) -> None:
        step = Step(time_ns, kind, node, instance, ballot, value)
        self.steps.append(step)
        if kind == ACCEPTED:
            self._add_vote(step)
        elif kind == LEARNED:
            self._add_decision(step)
        else:
            self._unfinished[node].append(step)

    def finish_steps(self, node: int) -> None:
        for step in self._unfinished.pop(node, ()):
            if step.kind == PROMISED:
                self._begun[step.instance].add(step.ballot)
                self._promised[step.instance, node] = max(step.ballot, self._promised.get((step.instance, node), ()))

    def crash(self, time_ns: int, node: int) -> None:
        self.steps.append(Step(time_ns, RESTARTED, node))
        self._unfinished.pop(node, None)

    def _promise_of(self, node: int, instance: str) -> Ballot:
        return max(self._promised.get((instance, node), ()), self._promised.get((ALL_INSTANCES, node), ()))

    def _add_vote(self, vote: Step) -> None:
        self.finish_steps(vote.node)
        voters = self._voters[vote.instance]
        if vote.node not in voters.get(vote.ballot, ()) and vote.ballot < self._promise_of(vote.node, vote.instance):
            self.violation = "promise/broken"
        if self._values.setdefault((vote.instance, vote.ballot), vote.value) != vote.value:
            self.violation = "vote/two-values"
        if vote.ballot not in voters and self._is_unsafe(vote):
            self.violation = "vote/unsafe-value"
        voters.setdefault(vote.ballot, set()).add(vote.node)

    def _is_unsafe(self, vote: Step) -> bool:
        """Whether a lower ballot with another value can still reach a quorum."""
        for lower, voters in self._voters[vote.instance].items():
            if lower < vote.ballot and self._values[vote.instance, lower] != vote.value:
                others = (node for node in self.acceptors if node != vote.node)
                free = {node for node in others if self._promise_of(node, vote.instance) <= lower}
                if len(voters | free) >= self._quorum:
                    return True
        return False

    def _add_decision(self, step: Step) -> None:
        if self._learned.setdefault(step.instance, step.value) != step.value:
            self.violation = "agreement/two-values"
        tallies = self._voters[step.instance].items()
        chosen = {self._values[step.instance, ballot] for ballot, voters in tallies if len(voters) >= self._quorum}
        if step.value not in chosen:
            self.violation = "decision/no-quorum"
