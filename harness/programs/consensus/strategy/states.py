"""Derives the abstract states that a run has reached from its steps.

For example, `2:1a|2:2b*` is an instance in which two acceptors have promised the higher of two ballots. One last voted for
value a in the lower. The other voted for value b in the higher, and has restarted since its last step.
An `!` after an acceptor means that it has learned the instance, and one at the start that anybody has.

Only the order of the ballots counts, and which values are equal. So the states of all instances and runs can be compared.
"""

from collections import defaultdict
from collections.abc import Iterable
from functools import lru_cache
from itertools import starmap
from typing import Any

import msgspec
from msgspec.structs import replace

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


class _Acceptor(msgspec.Struct, frozen=True, gc=False):
    promise: Ballot = ()
    vote: Ballot = ()
    value: str = ""
    has_restarted: bool = False
    has_learned: bool = False


_SILENT = _Acceptor()


class _Instances:
    def __init__(self) -> None:
        self._acceptors: dict[str, dict[str, _Acceptor]] = defaultdict(dict)
        """Instance -> the acceptors that have taken a step in it."""
        self._for_all: dict[str, _Acceptor] = {}
        self._learned: set[str] = set()
        self._open: dict[str, None] = {}
        """The instances that a restart or a promise for all still concerns: the undecided ones, and the latest decided."""
        self._latest_learned = ""

    def add(self, step: Step) -> list[str]:
        """Returns the instances that the step has changed."""
        if step.instance == ALL_INSTANCES:
            if step.kind == PROMISED or step.agent in self._for_all:
                self._for_all[step.agent] = _after(self._for_all.get(step.agent, _SILENT), step)
            changed = list(self._open)
        else:
            changed = [step.instance]
            self._note_instance(step)
        for instance in changed:
            acceptors = self._acceptors[instance]
            if step.kind in (PROMISED, ACCEPTED) or step.agent in acceptors:
                acceptors[step.agent] = _after(acceptors.get(step.agent, _SILENT), step)
        return changed

    def _note_instance(self, step: Step) -> None:
        if step.instance not in self._acceptors:
            self._acceptors[step.instance] = dict(self._for_all)
            self._open[step.instance] = None
        if step.kind == LEARNED and step.instance not in self._learned:
            self._learned.add(step.instance)
            self._open.pop(self._latest_learned, None)
            self._latest_learned = step.instance

    def state_of(self, instance: str) -> str:
        # With numbers in place of their values, most instances look like an earlier one.
        numbers: dict[str, int] = {}
        acceptors = [
            (one.promise, one.vote, numbers.setdefault(one.value, len(numbers)), one.has_restarted, one.has_learned)
            for one in self._acceptors[instance].values()
        ]
        return "!" * (instance in self._learned) + _in_words(tuple(acceptors))


@lru_cache(maxsize=4096)
def _in_words(fields: tuple[tuple[Any, ...], ...]) -> str:
    acceptors = list(starmap(_Acceptor, fields))
    ballots = sorted({(), *(ballot for one in acceptors for ballot in (one.promise, one.vote))})
    values = list(dict.fromkeys(one.value for one in sorted(acceptors, key=lambda one: one.vote) if one.vote))
    words = []
    for one in acceptors:
        vote = f"{ballots.index(one.vote)}{chr(ord('a') + values.index(one.value))}" if one.vote else "-"
        words.append(f"{ballots.index(one.promise)}:{vote}{'*' * one.has_restarted}{'!' * one.has_learned}")
    return "|".join(sorted(words))


def _after(acceptor: _Acceptor, step: Step) -> _Acceptor:
    if step.kind == RESTARTED:
        return replace(acceptor, has_restarted=True)
    if step.kind == LEARNED:
        return replace(acceptor, has_learned=True)
    if step.kind == PROMISED:
        return replace(acceptor, promise=step.ballot, has_restarted=False)
    return _Acceptor(max(acceptor.promise, step.ballot), step.ballot, step.value, has_learned=acceptor.has_learned)


def states_in(steps: Iterable[Step]) -> dict[str, int]:
    """Each state -> the position of the step that first led to it."""
    instances = _Instances()
    states: dict[str, int] = {}
    for position, step in enumerate(steps):
        for instance in instances.add(step):
            states.setdefault(instances.state_of(instance), position)
    return states
