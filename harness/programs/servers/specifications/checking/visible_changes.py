"""Measures how far a specification's lagging reads are behind, and how fast they catch up.

Suppose that clients have called ``add(a)``, ``add(b)`` and ``add(c)``, and ``items()`` returns ``[a]``:

* A *change* is a call that is not a read. Here there are three.
* A *query* is a read operation with its key and arguments, here ``items()``.
* Its *stages* are the results that the specification gives as the changes are applied one by one: ``[]``, ``[a]``,
  ``[a, b]`` and ``[a, b, c]``.
* The system's answer equals the second stage. So it *shows* one change, and two are *missing*.

The changes are replayed in the order of their calls, which the system need not have kept. So a count may be too low.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple, Self

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.recorded import history_of
from harness.programs.checks.consistency import model_of
from harness.programs.checks.facts import note
from harness.programs.servers.specifications.checking.invocations import Invocation, by_object
from harness.programs.servers.specifications.checking.model import SpecifiedModel
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.description import Description
from harness.programs.servers.specifications.execution import plain_result
from harness.programs.servers.specifications.states import Copier
from harness.workloads.specified.calls import operation_name
from harness.workloads.specified.declarations import ANY

MAX_WORK = 500_000
"""The most values to compute for all stages together. If that is not enough, no pace is reported."""
MIN_CHANGES = 3
"""With fewer changes than this, their mean time is too uncertain to use."""
Leaves = Counter[tuple[object, ...]]
"""A flattened result: each scalar follows the dictionary keys that lead to it, and the order of lists is ignored.

For example, ``{"jobs": [7, 8]}`` has the leaves ``("jobs", 7)`` and ``("jobs", 8)``.
"""
Query = tuple[str, str, str]
"""The key, the operation's name, and the text of its arguments."""


class Pace(NamedTuple):
    """The backlog that one read operation sees, and how fast changes have become visible to it."""

    missing: int
    """The number of changes that its answers do not show yet."""
    mean_ns: float
    """The time since the load began, divided by the number of changes shown; infinite if too few are shown."""
    calm_ns: float
    """Like ``mean_ns``, but only for the time before the first fault."""


class VisibleChanges:
    def __init__(self, case: Case, description: Description) -> None:
        self._case = case
        self._description = description
        self._runner = Runner(description, Copier(description), [], is_timed=False)
        self._changes: dict[str, list[Invocation]] = defaultdict(list)
        self._queries: dict[Query, Invocation] = {}
        self._final_states: dict[str, Any] = {}
        self._work = 0
        reads = {operation_name(call.f) for call in case.calls if case.is_read(call)}
        for key, invocations in by_object(description, history_of(case.operations).ops).items():
            for one in sorted(invocations, key=lambda one: one.call):
                if one.operation.name in reads:
                    self._queries[key or "", one.operation.name, repr(sorted(one.arguments.items()))] = one
                else:
                    self._changes[key or ""].append(one)

    @classmethod
    def of(cls, case: Case) -> Self | None:
        """None unless the workload is a specification."""
        workload = note(case, "workload")
        model = model_of(case, workload) if workload.get("model") else None
        return cls(case, model.description) if isinstance(model, SpecifiedModel) else None

    def checked_part(self, read: Call) -> Leaves:
        """The read's answer, without the values that the specification leaves open with ``ANY``."""
        expected = self._final_result(_query_of(read))
        if expected is ANY and self._description.history_invariants:  # these may check any part of the answer
            return Counter(_leaves(read.result, expected=None))
        return Counter(_leaves(read.result, expected))

    def paces(self, last_round: list[Call]) -> list[Pace]:
        """Return a pace for each read operation with missing changes, because each may have its own workers.

        ``last_round`` holds the latest final reads. If several nodes answer a query, the one furthest behind counts.
        """
        case = self._case
        first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=0)
        calm_reads = self._last_reads_before(first_fault_ns)
        by_query: dict[Query, list[Call]] = defaultdict(list)
        for read in last_round:
            by_query[_query_of(read)].append(read)
        missing: Counter[str] = Counter()
        shown: Counter[str] = Counter()
        shown_when_calm: Counter[str] = Counter()
        for query, reads in by_query.items():
            _, name, _ = query
            stages = self._stages(query)
            if stages is None:
                return []
            count = min(_count_shown(self.checked_part(read), stages) for read in reads)
            shown[name] += count
            missing[name] += len(stages) - 1 - count
            if query in calm_reads:
                shown_when_calm[name] += _count_shown(self.checked_part(calm_reads[query]), stages)
        elapsed_ns = max((read.call_ns for read in last_round), default=0) - case.started_ns
        calm_ns = first_fault_ns - case.started_ns
        return [
            Pace(count, _ns_per_change(elapsed_ns, shown[name]), _ns_per_change(calm_ns, shown_when_calm[name]))
            for name, count in missing.items()
            if count
        ]

    def _last_reads_before(self, time_ns: int) -> dict[Query, Call]:
        answered = (call for call in self._case.calls if call.type == "ok" and (call.ret_ns or 0) < time_ns)
        return {_query_of(call): call for call in answered if self._case.is_read(call)}

    def _states(self, key: str) -> Iterator[Any]:
        """Yield the specification before the key's changes, and after each. It is one object, changed in place."""
        instance = self._description.new_instance()
        yield instance
        for change in self._changes[key]:
            self._runner.apply(instance, change, checks=False)
            yield instance

    def _result(self, instance: Any, query: Query) -> Any:
        invocation = self._queries.get(query)
        if invocation is None:
            return None
        return plain_result(invocation.operation, self._runner.apply(instance, invocation, checks=False).expected)

    def _final_result(self, query: Query) -> Any:
        key, _, _ = query
        if key not in self._final_states:
            *_, self._final_states[key] = self._states(key)
        return self._result(self._final_states[key], query)

    def _stages(self, query: Query) -> list[Leaves] | None:
        """The successive different results of a query, or None if computing them exceeds ``MAX_WORK``."""
        key, _, _ = query
        stages: list[Leaves] = []
        for instance in self._states(key):
            result = self._result(instance, query)
            leaves = Counter(_leaves(result, result))
            self._work += 1 + len(leaves)
            if self._work > MAX_WORK:
                return None
            if not stages or leaves != stages[-1]:
                stages.append(leaves)
        return stages


def _query_of(read: Call) -> Query:
    return read.key or "", operation_name(read.f), repr(sorted(dict(read.value or {}).items()))


def _ns_per_change(period_ns: int, changes: int) -> float:
    return period_ns / changes if changes >= MIN_CHANGES else math.inf


def _count_shown(answer: Leaves, stages: list[Leaves]) -> int:
    """The number of changes that the answer shows.

    If the system has applied them in another order, the answer equals no stage. A change then counts as shown if the
    answer contains all the leaves that this change has added.
    """
    if answer in stages:
        return stages.index(answer)
    additions = (later - earlier for earlier, later in pairwise(stages))
    return len({frozenset(added) for added in additions if added and added <= answer})


def _leaves(value: Any, expected: Any, path: tuple[object, ...] = ()) -> Iterator[tuple[object, ...]]:
    """Flatten ``value``, and leave out each part for which ``expected`` has ``ANY``. With None, nothing is left out.

    If a list has another length than expected, each of its items is matched with the first expected item.
    """
    if expected is ANY:
        yield path
    elif isinstance(value, dict):
        fields = expected if isinstance(expected, dict) else {}
        unexpected = ANY if fields else None  # an unexpected key counts, but its value does not
        for key, item in value.items():
            yield from _leaves(item, fields.get(key, unexpected), (*path, key))
    elif isinstance(value, list | tuple):
        items = expected if isinstance(expected, list) and expected else [None]
        for position, item in enumerate(value):
            counterpart = items[position] if len(items) == len(value) else items[0]
            yield from _leaves(item, counterpart, path)
    else:
        yield (*path, value)
