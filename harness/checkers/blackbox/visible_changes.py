"""Counts the changes that a lagging read shows, by comparing it with the specification's result after each of them.

The changes are replayed in the order of their calls, which the system need not have kept. So a count may be too low.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple, Self

from harness.checkers.blackbox.consistency import model_of
from harness.checkers.blackbox.facts import note
from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.linearizability.specified.invocations import Invocation, by_object
from harness.checkers.linearizability.specified.model import SpecifiedModel
from harness.checkers.linearizability.specified.runner import Runner
from harness.workloads.specified.calls import operation_name
from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.description import Description
from harness.workloads.specified.execution import plain_result
from harness.workloads.specified.states import Copier

MAX_WORK = 500_000
"""In values compared. Beyond it, no pace is known."""
MIN_CHANGES = 3
"""Fewer show no pace."""
Leaves = Counter[tuple[object, ...]]
"""The scalars of a result, each after the keys that lead to it."""
Query = tuple[str, str, str]


class Pace(NamedTuple):
    """The changes that one operation reads."""

    missing: int
    mean_ns: float
    """The time for each change that has appeared; infinite if that is unknown."""
    calm_ns: float
    """The same before the first fault."""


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
        """The answer without the values that ``ANY`` stands for."""
        expected = self._final_result(_query_of(read))
        is_left_to_invariants = expected is ANY and bool(self._description.history_invariants)
        return Counter(_leaves(read.result, None if is_left_to_invariants else expected))

    def paces(self, last_round: list[Call]) -> list[Pace]:
        """One for each operation whose answers lack changes, because each may have its own workers."""
        case = self._case
        calm_until_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=0)
        calm_calls = (call for call in case.calls if call.type == "ok" and (call.ret_ns or 0) < calm_until_ns)
        calm_reads = {_query_of(call): call for call in calm_calls if case.is_read(call)}
        by_query: dict[Query, list[Call]] = defaultdict(list)
        for read in last_round:
            by_query[_query_of(read)].append(read)
        missing: Counter[str] = Counter()
        shown: Counter[str] = Counter()
        shown_when_calm: Counter[str] = Counter()
        for query, reads in by_query.items():
            _, name, _ = query
            stages = self._stages(query)
            if not stages:
                return []
            count = min(_count_shown(self.checked_part(read), stages) for read in reads)
            shown[name] += count
            missing[name] += len(stages) - 1 - count
            if query in calm_reads:
                shown_when_calm[name] += _count_shown(self.checked_part(calm_reads[query]), stages)
        elapsed_ns = max((read.call_ns for read in last_round), default=0) - case.started_ns
        calm_ns = calm_until_ns - case.started_ns
        return [
            Pace(count, _each_ns(elapsed_ns, shown[name]), _each_ns(calm_ns, shown_when_calm[name]))
            for name, count in missing.items()
            if count
        ]

    def _states(self, key: str) -> Iterator[Any]:
        """One instance: before the key's changes, and after each."""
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

    def _stages(self, query: Query) -> list[Leaves]:
        """The successive results of a query. Empty if that is too much work."""
        key, _, _ = query
        stages: list[Leaves] = []
        for instance in self._states(key):
            result = self._result(instance, query)
            leaves = Counter(_leaves(result, result))
            self._work += 1 + len(leaves)
            if self._work > MAX_WORK:
                return []
            if not stages or leaves != stages[-1]:
                stages.append(leaves)
        return stages


def _query_of(read: Call) -> Query:
    return read.key or "", operation_name(read.f), repr(sorted(dict(read.value or {}).items()))


def _each_ns(period_ns: int, changes: int) -> float:
    return period_ns / changes if changes >= MIN_CHANGES else math.inf


def _count_shown(answer: Leaves, stages: list[Leaves]) -> int:
    """Unless the answer is one of the stages, this counts those of which it has all that they have added."""
    if answer in stages:
        return stages.index(answer)
    additions = (later - earlier for earlier, later in pairwise(stages))
    return len({frozenset(added) for added in additions if added and added <= answer})


def _leaves(value: Any, expected: Any, path: tuple[object, ...] = ()) -> Iterator[tuple[object, ...]]:
    """An item without a counterpart in ``expected`` is taken to have the shape of the first one."""
    if expected is ANY:
        yield path
    elif isinstance(value, dict):
        fields = expected if isinstance(expected, dict) else {}
        for key, item in value.items():  # of an unexpected entry, only its presence counts
            yield from _leaves(item, fields.get(key, ANY if fields else None), (*path, key))
    elif isinstance(value, list | tuple):
        items = expected if isinstance(expected, list) and expected else [None]
        for position, item in enumerate(value):
            yield from _leaves(item, items[position if len(items) == len(value) else 0], path)
    else:
        yield (*path, value)
