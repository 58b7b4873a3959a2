"""Derives the abstract states that a run has reached from its steps.

For example, `2:1a|2:2b*` is an instance in which two acceptors have promised the higher of two ballots. One last voted for
value a in the lower. The other voted for value b in the higher, and has restarted since its last step.
An `!` after an acceptor means that it has learned the instance, and one at the start that anybody has.

Only the order of the ballots counts, and which values are equal. So the states of all instances and runs can be compared.
"""

from collections import defaultdict
from collections.abc import Iterable
from functools import lru_cache
from operator import itemgetter
from typing import Any

import msgspec
from msgspec.structs import astuple, replace

from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED

RESTARTED = "restarted"
ALL_INSTANCES = ""
Ballot = tuple[Any, ...]


class Step(msgspec.Struct, frozen=True, gc=False):
    kind: str
    agent: str
    instance: str = ALL_INSTANCES
    ballot: Ballot = ()
    value: str = ""


class _Acceptor(msgspec.Struct, frozen=True, gc=False, cache_hash=True):
    promise: Ballot = ()
    vote: Ballot = ()
    value: int = 0
    """Its number within the instance, so that most instances look like an earlier one."""
    has_restarted: bool = False
    has_learned: bool = False


_SILENT = _Acceptor()
_State = tuple[bool, tuple[_Acceptor, ...]]
"""Whether anybody has learned the instance, and its acceptors."""


class _Instances:
    def __init__(self) -> None:
        self._acceptors: dict[str, dict[str, _Acceptor]] = defaultdict(dict)
        """Instance -> the acceptors that have taken a step in it."""
        self._values: dict[str, dict[str, int]] = defaultdict(dict)
        """Instance -> the number of each of its values."""
        self._for_all: dict[str, _Acceptor] = {}
        self._learned: set[str] = set()
        self._open: dict[str, None] = {}
        """The instances that a restart or a promise for all still concerns: the undecided ones, and the latest decided."""
        self._latest_learned = ""

    def add(self, step: Step) -> list[_State]:
        """Returns the new states of the instances that the step concerns."""
        if step.instance != ALL_INSTANCES:
            self._note_instance(step)
            return [self._add_in(step.instance, step)]
        if step.kind == PROMISED or step.agent in self._for_all:
            self._for_all[step.agent] = _after(self._for_all.get(step.agent, _SILENT), step)
        return [self._add_in(instance, step) for instance in self._open]

    def _add_in(self, instance: str, step: Step) -> _State:
        acceptors = self._acceptors[instance]
        if step.kind == ACCEPTED:
            numbers = self._values[instance]
            value = numbers.setdefault(step.value, len(numbers))
            acceptors[step.agent] = _after_vote(acceptors.get(step.agent, _SILENT), step.ballot, value)
        elif step.kind == PROMISED or step.agent in acceptors:
            acceptors[step.agent] = _after(acceptors.get(step.agent, _SILENT), step)
        return instance in self._learned, tuple(acceptors.values())

    def _note_instance(self, step: Step) -> None:
        if step.instance not in self._acceptors:
            self._acceptors[step.instance] = dict(self._for_all)
            self._open[step.instance] = None
        if step.kind == LEARNED and step.instance not in self._learned:
            self._learned.add(step.instance)
            self._open.pop(self._latest_learned, None)
            self._latest_learned = step.instance


def _name_of(is_learned: bool, acceptors: tuple[_Acceptor, ...]) -> str:
    mark = "!" if is_learned else ""
    if not acceptors:
        return mark
    promises, votes, *others = zip(*map(astuple, acceptors), strict=True)
    rank = sorted({(), *promises, *votes}).index
    return mark + _in_words(tuple(map(rank, promises)), tuple(map(rank, votes)), *others)


@lru_cache(maxsize=4096)
def _in_words(
    promises: tuple[int, ...],
    votes: tuple[int, ...],
    values: tuple[int, ...],
    restarted: tuple[bool, ...],
    learned: tuple[bool, ...],
) -> str:
    """Each argument has an item for each acceptor. Ballot 0 is none."""
    by_ballot = sorted(zip(votes, values, strict=True), key=itemgetter(0))
    letters = list(dict.fromkeys(value for vote, value in by_ballot if vote))
    words = []
    for promise, vote, value, has_restarted, has_learned in zip(
        promises, votes, values, restarted, learned, strict=True
    ):
        last_vote = f"{vote}{chr(ord('a') + letters.index(value))}" if vote else "-"
        words.append(f"{promise}:{last_vote}{'*' * has_restarted}{'!' * has_learned}")
    return "|".join(sorted(words))


def _after(acceptor: _Acceptor, step: Step) -> _Acceptor:
    if step.kind == RESTARTED:
        return replace(acceptor, has_restarted=True)
    if step.kind == LEARNED:
        return replace(acceptor, has_learned=True)
    return replace(acceptor, promise=step.ballot, has_restarted=False)


def _after_vote(acceptor: _Acceptor, ballot: Ballot, value: int) -> _Acceptor:
    return _Acceptor(max(acceptor.promise, ballot), ballot, value, has_learned=acceptor.has_learned)


def states_in(steps: Iterable[Step]) -> dict[str, int]:
    """Each state -> the position of the step that first led to it. A vote must name its instance."""
    instances = _Instances()
    positions: dict[_State, int] = {}
    for position, step in enumerate(steps):
        for state in instances.add(step):
            positions.setdefault(state, position)
    by_name: dict[str, int] = {}
    for state, position in positions.items():
        by_name.setdefault(_name_of(*state), position)
    return by_name
