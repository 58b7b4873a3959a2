"""Decides a history with the exhaustive search (``linearizability/search.py``), within a limit.

That search needs a deterministic step on states that it can compare. So a state here is the set of all instances that the
choices so far allow.
"""

from collections.abc import Hashable
from typing import Any

from harness.checkers.linearizability.frontier import Exhausted
from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.search import SearchResult, search
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.execution import Crash, plain_result
from harness.programs.servers.specifications.states import reverse_dicts
from harness.workloads.equality.states import fingerprint

AUDITED_AT_FIRST = 2000
AUDIT_INTERVAL = 8
"""After the first steps, only one in so many is repeated with its dicts reversed."""
CONFIRMING_SHARE = 0.25
MOVES_PER_UNIT = 20
"""The search's own steps are cheaper than a unit of ``Runner.work`` by about this factor."""
FINGERPRINT_UNITS = 6
"""A fingerprint costs about as much as this many copies."""


class _Instance:
    """A saved instance that equals another one with the same content."""

    __slots__ = ("_hash", "content", "saved")

    def __init__(self, saved: bytes, content: Hashable) -> None:
        self.saved = saved
        self.content = content
        self._hash = hash(content)

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Instance) and self.content == other.content


class _WrongAssumption(Exception):
    """The model has corrected itself, and the search must start again."""


class _SearchModel(Model):
    uses_process = False

    def __init__(self, runner: Runner, queries: set[str], work_limit: int, *, is_ordered: bool) -> None:
        self._runner = runner
        self._invocations = {invocation.op.index: invocation for invocation in runner.invocations}
        self._queries = queries
        self._work_limit = work_limit
        self._steps = 0
        self._has_timers = False
        self.is_ordered = is_ordered
        """Whether states differ if only the order of a dict does. That multiplies them, and few operations can tell."""
        self.crash: Crash | None = None

    def run(self) -> SearchResult:
        runner = self._runner
        ops = [invocation.op for invocation in runner.invocations]
        while True:
            self._has_timers = runner.has_timers
            self.init = frozenset({self._kept(runner.description.new_instance())})
            try:
                return search(ops, self, steps=MOVES_PER_UNIT * max(self._work_limit - runner.work, 0), windows=False)
            except _WrongAssumption:
                continue

    def is_query(self, op: Op) -> bool:
        """The search ignores an unanswered query. That would be wrong for one that only seemed to change nothing."""
        return not op.pending and self._invocations[op.index].operation.name in self._queries

    def distinguishing_details(self, op: Op) -> Hashable:
        return (op.call, op.ret) if self._has_timers else None

    def step(self, state: frozenset[_Instance], op: Op) -> Any:
        invocation = self._invocations[op.index]
        after = frozenset(one for before in state for one in self._successors(before, invocation))
        if self._runner.has_timers and not self._has_timers:
            raise _WrongAssumption
        if not after:
            return Illegal("")
        if self.is_query(op) and after != state:
            self._queries.discard(invocation.operation.name)
            raise _WrongAssumption
        return after

    def _kept(self, instance: Any) -> _Instance:
        saved = self._runner.save(instance)
        self._runner.work += FINGERPRINT_UNITS * (len(saved) // self._runner.BYTES_PER_UNIT)
        return _Instance(saved, fingerprint(instance, ordered=self.is_ordered))

    def _successors(self, before: _Instance, invocation: Invocation) -> set[_Instance]:
        found = self._legal_outcomes(before.saved, invocation)
        self._steps += 1
        if not self.is_ordered and (self._steps <= AUDITED_AT_FIRST or self._steps % AUDIT_INTERVAL == 0):
            instance = self._runner.load(before.saved)
            reverse_dicts(instance)
            mirrored = self._runner.save(instance)
            if mirrored != before.saved and self._legal_outcomes(mirrored, invocation) != found:
                self.is_ordered = True
                raise _WrongAssumption
        return found

    def _legal_outcomes(self, saved: bytes, invocation: Invocation) -> set[_Instance]:
        found = set()
        for applied, instance in self._runner.outcomes(saved, invocation):
            if applied.is_legal:
                found.add(self._kept(instance))
            elif applied.crash is not None and not invocation.is_pending:
                self.crash = self.crash or applied.crash
            elif applied.crash is None:
                plain_result(invocation.operation, applied.expected)  # raises if no result could ever match
            if self._runner.work > self._work_limit:
                raise Exhausted
        return found


def decide(runner: Runner, queries: set[str], work: int) -> SearchResult:
    """Spend up to this much ``Runner.work``. Removes from ``queries`` those that change the state. Raises UserError."""
    model = _SearchModel(runner, queries, runner.work + work, is_ordered=False)
    result = _run(model)
    if result.legal is not False:
        return result
    if model.crash is not None:  # the order in which it crashed may be the true one
        raise model.crash
    if not model.is_ordered:
        exact = _run(_SearchModel(runner, queries, runner.work + int(CONFIRMING_SHARE * work), is_ordered=True))
        if exact.legal:
            return exact
    return result


def _run(model: _SearchModel) -> SearchResult:
    try:
        return model.run()
    except Exhausted:  # while the search was explaining its result
        return SearchResult(None, steps=0, most_configurations=0)
