"""Applies recorded calls to instances of a specification.

Where the specification leaves a choice to the service (``new_id``, ``any_of``, a timer), a call has several outcomes. *Choices*
are the values taken so far. An answered call takes its new id from its result. An unanswered one may have got any id that
appears later without having been returned by its creator, or one that nobody ever saw.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from functools import cached_property
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.description import Description
from harness.programs.servers.specifications.execution import Crash, execute, plain_result
from harness.programs.servers.specifications.states import Copier
from harness.workloads.equality.results import matches
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.timers import Timer
from harness.workloads.specified.values import atoms, plain

ISSUED = "_issued_ids"
"""The attribute in which an instance keeps the ids that ``new_id`` has returned."""
NOT_BEFORE = "_not_before_ns"
"""The attribute in which an instance keeps a time that must have passed, because a timer has expired."""
UNSEEN_INTEGER = 10**15
Choices = tuple[Any, ...]
"""The first choices of a call: an id, or the label of an option. The others take the likeliest value."""


class Applied(NamedTuple):
    is_legal: bool
    expected: Any
    """The specification's result. It may be a part of the state, and so change with the next call."""
    chosen: Choices = ()
    candidates: tuple[Sequence[Any], ...] = ()
    """For each choice that was left open, all of its values."""
    crash: Crash | None = None

    def other_choices(self) -> Iterator[Choices]:
        """The choices that differ from these in one that was left open."""
        first = len(self.chosen) - len(self.candidates)
        for position, candidates in enumerate(self.candidates, first):
            for other in candidates[1:]:
                yield (*self.chosen[:position], other)


class Runner:
    """Serves the calls of one object. ``work`` counts calls and copied bytes, so that limits do not depend on a clock."""

    BYTES_PER_UNIT = 400

    def __init__(
        self, description: Description, copier: Copier, invocations: Sequence[Invocation], *, is_timed: bool = True
    ) -> None:
        """Unless ``is_timed``, a timer may expire at any moment."""
        self.is_timed = is_timed
        self.has_timers = False
        """Whether a call has started a timer so far."""
        self.description = description
        self.invocations = invocations
        self._copier = copier
        self.work = 0
        self._returned_ids: set[Any] = set()
        self._id_positions: dict[str, int] = {}
        """Operation -> where among the atoms of its result the new id was last found."""

    def save(self, instance: Any) -> bytes:
        saved = self._copier.save(instance)
        self.work += 1 + len(saved) // self.BYTES_PER_UNIT
        return saved

    def load(self, saved: bytes) -> Any:
        self.work += 1 + len(saved) // self.BYTES_PER_UNIT
        return self._copier.load(saved)

    def apply(self, instance: Any, invocation: Invocation, choices: Choices = (), *, checks: bool = True) -> Applied:
        """Change the instance, even if the call turns out to be illegal. Raises UserError."""
        self.work += 1
        if self.has_timers and invocation.ret < vars(instance).get(NOT_BEFORE, -math.inf):
            return Applied(False, None)
        operation = invocation.operation
        chooser = _Choosing(self, instance, invocation, choices)
        try:
            expected = execute(self.description, instance, operation, invocation.arguments, chooser)
        except Crash as crash:
            if isinstance(crash.__cause__, _Impossible):
                return Applied(False, None)
            return Applied(False, None, tuple(chooser.chosen), tuple(chooser.candidates), crash)
        if isinstance(expected, Iterator):
            expected = list(expected)
        try:
            is_legal = not checks or invocation.result is UNKNOWN or matches(expected, invocation.result)
        except TypeError:
            plain_result(operation, expected)  # raises the reason
            raise
        if is_legal and checks and not invocation.is_pending:
            self._note_ids(invocation, chooser.ids)
        return Applied(is_legal, expected, tuple(chooser.chosen), tuple(chooser.candidates))

    def outcomes(self, saved: bytes, invocation: Invocation, *, checks: bool = True) -> Iterator[tuple[Applied, Any]]:
        """Apply the call to a copy of the state with every combination of choices. Yields each with its instance."""
        waiting: list[Choices] = [()]
        while waiting:
            instance = self.load(saved)
            applied = self.apply(instance, invocation, waiting.pop(), checks=checks)
            yield applied, instance
            waiting += reversed(list(applied.other_choices()))

    def _note_ids(self, invocation: Invocation, ids: list[Any]) -> None:
        if len(ids) == 1 and ids[0] in (found := list(atoms(invocation.result))):
            self._id_positions[invocation.operation.name] = found.index(ids[0])
            self._returned_ids.add(ids[0])

    def id_candidates(self, instance: Any, invocation: Invocation) -> list[Any]:
        """The ids that ``new_id`` may have returned in this call, the likeliest first."""
        issued = vars(instance).get(ISSUED, ())
        returned: list[Any] = []
        if not invocation.is_pending:
            returned = _values_first(invocation.result)
            found = list(atoms(invocation.result))
            position = self._id_positions.get(invocation.operation.name, len(found))
            returned = [*found[position : position + 1], *returned]
        is_hidden = invocation.is_pending or not invocation.operation.has_result
        unexplained = self._unexplained(invocation) if is_hidden else []
        candidates = [one for one in dict.fromkeys(returned) if one not in issued]
        return [*candidates, self._unseen_id(issued), *(one for one in unexplained if one not in issued)]

    def _unseen_id(self, issued: Any) -> Any:
        """An id that was never issued. It has the type of the other ids, because the specification may sort them."""
        are_integers = all(type(one) is int for one in issued or self._returned_ids)
        number = 0
        while (unseen := UNSEEN_INTEGER + number if are_integers else f"(unseen id {number})") in issued:
            number += 1
        return unseen

    def _unexplained(self, invocation: Invocation) -> list[Any]:
        """Values that appear after this call began, and might be its id. It is safe to return too many."""
        types = {type(one) for one in self._returned_ids} or {int, str}
        found = [
            (first_ns < invocation.call, first_ns, repr(atom), atom)
            for atom, (first_ns, last_ns) in self._appearances.items()
            if last_ns >= invocation.call and type(atom) in types and atom not in self._returned_ids
        ]
        self.work += len(self._appearances) // 50
        return [atom for is_old, _, _, atom in sorted(found) if type(atom) is int or not is_old]

    @cached_property
    def _appearances(self) -> dict[Any, tuple[int, int]]:
        """Each string and integer that the service may have chosen -> when it first and last appeared."""
        spans: dict[Any, tuple[int, int]] = {}
        invented: set[str] = set()
        answered = sorted((one for one in self.invocations if not one.is_pending), key=lambda one: one.ret)
        moments = [(one.call, False, one) for one in self.invocations] + [(one.ret, True, one) for one in answered]
        for time, is_result, invocation in sorted(moments, key=lambda moment: moment[:2]):
            for atom in atoms(invocation.result if is_result else list(invocation.arguments.values())):
                if type(atom) is str and not is_result and atom not in spans:
                    invented.add(atom)
                for form in (atom, int(atom)) if type(atom) is str and _is_number(atom) else (atom,):
                    first_ns, last_ns = spans.get(form, (time, time))
                    spans[form] = first_ns, max(last_ns, invocation.ret)
        return {atom: span for atom, span in spans.items() if atom not in invented}


def _is_number(text: str) -> bool:
    """An integer that is the key of a dict is recorded as a string."""
    return text.isascii() and text.isdecimal() and len(text) < 19


def _values_first(result: Any) -> list[Any]:
    values = list(atoms(list(result.values()))) if type(result) is dict else []
    return [*values, *atoms(result)]


class _Impossible(Exception):
    """A choice that was made in one state does not exist in this one."""


class _Expiry(Enum):
    RUNNING = "running"
    EXPIRED = "expired"


class _Choosing:
    """The ``Chooser`` of one call."""

    __slots__ = ("_given", "_instance", "_invocation", "_runner", "candidates", "chosen", "ids")

    def __init__(self, runner: Runner, instance: Any, invocation: Invocation, given: Choices) -> None:
        self._runner = runner
        self._instance = instance
        self._invocation = invocation
        self._given = given
        self.chosen: list[Any] = []
        self.candidates: list[Sequence[Any]] = []
        self.ids: list[Any] = []

    def _take(self, candidates: Callable[[], Sequence[Any]]) -> Any:
        if len(self.chosen) < len(self._given):
            self.chosen.append(self._given[len(self.chosen)])
        else:
            self.candidates.append(candidates())
            self.chosen.append(self.candidates[-1][0])
        return self.chosen[-1]

    def new_id(self) -> Any:
        chosen = self._take(lambda: self._runner.id_candidates(self._instance, self._invocation))
        issued = vars(self._instance).setdefault(ISSUED, set())
        if chosen in issued or isinstance(chosen, _Expiry):
            raise _Impossible
        issued.add(chosen)
        self.ids.append(chosen)
        return chosen

    def any_of(self, options: list[Any]) -> Any:
        if not options:
            raise ValueError("any_of() got no options")
        self._runner.work += len(options) // 10
        # A label names an option in every copy of the state.
        labelled = {option if type(option) in (str, int) else fingerprint(option): option for option in options}
        label = self._take(lambda: _likeliest_first(labelled, self._invocation.result))
        if label not in labelled:
            raise _Impossible
        return labelled[label]

    def start_timer(self, shortest_ns: float, longest_ns: float) -> Timer:
        if not self._runner.is_timed:
            return Timer(-math.inf, math.inf)
        self._runner.has_timers = True
        return Timer(self._earliest_ns() + shortest_ns, self._invocation.ret + longest_ns)

    def has_expired(self, timer: Timer) -> bool:
        now_ns = self._earliest_ns()
        if timer.seen_expired or now_ns > timer.latest_ns:
            return True
        if self._invocation.ret < timer.earliest_ns:
            return False
        if self._take(lambda: [_Expiry.RUNNING, _Expiry.EXPIRED]) is not _Expiry.EXPIRED:
            return False
        timer.seen_expired = True
        if timer.earliest_ns > now_ns:
            vars(self._instance)[NOT_BEFORE] = timer.earliest_ns
        return True

    def _earliest_ns(self) -> float:
        """The earliest time at which this call can take effect."""
        not_before_ns: float = vars(self._instance).get(NOT_BEFORE, -math.inf)
        return max(self._invocation.call, not_before_ns)


def _likeliest_first(labelled: dict[Any, Any], result: Any) -> list[Any]:
    """The order must not depend on that of a set, or the work of a check would differ between processes."""
    named = set(atoms(result))

    def rank(label: Any) -> tuple[int, str]:
        try:
            value = plain(labelled[label])
        except TypeError:
            return 0, ""
        return sum(atom not in named for atom in atoms(value)), repr(value)

    return sorted(labelled, key=rank)
