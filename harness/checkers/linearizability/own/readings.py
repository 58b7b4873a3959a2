"""Chooses between the two readings of each operation for a user's model.

The *literal* reading is what was recorded. The *conventional* one is what the bundled models get: a write has no
result, a compare-and-set returns (swapped, value found), ``{"ok": true, "value": 5}`` is 5, and an acquire that returns
false has not succeeded. A model gets the literal result of a function, unless a trial shows that it expects the
conventional one. A result that the model ignores still says whether the operation succeeded.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, Truth
from harness.checkers.linearizability.own.states import State
from harness.checkers.linearizability.own.trial import NONSENSE, Refusal, Trial, overrides, sample
from harness.checkers.linearizability.own.usage import Usage
from harness.checkers.linearizability.own.value_forms import possible_forms
from harness.checkers.linearizability.sequential import BUNDLED, RECORDED, Model

_CAS_RESULTS = ((True, None), (False, UNKNOWN))


class _Tried(NamedTuple):
    state: State
    literal: Op
    conventional: Op


class Expectations:
    """What a model does with the results of each function. ``conventional`` has the operations by their index."""

    def __init__(self, model: Model, literal: list[Op], conventional: Mapping[int, Op], usage: Usage) -> None:
        self._usage = usage
        self._has_step = overrides(model, "step")
        sampled = list(sample(literal, conventional))
        self._trial = Trial(model, possible_forms(model, sampled)[0])
        self._tried: dict[str, list[_Tried]] = defaultdict(list)
        self._known: dict[tuple[str, Any], bool] = {}
        for op in sampled:
            other = conventional[op.index]
            self._tried[op.f].append(_Tried(self._trial.state_before(op), op, other))
            if isinstance(self._trial.advance(op), Refusal):
                self._trial.advance(replace(op, result=other.result))
        self.ignored_functions = {f for f, every in self._tried.items() if self._ignores_results(every)}
        """The functions whose results made no difference to the model."""
        used = self._tried.keys() - self.ignored_functions
        self.literal_functions = set(filter(self._takes_literal, used))
        self.conventional_functions = used - self.literal_functions

    def knows(self, f: str, result: Any) -> bool:
        """Whether the model can accept this result, and then treats it differently from nonsense."""
        if (f, result) not in self._known:
            accepting = (tried for tried in self._tried[f] if self._accepts(tried, result))
            self._known[f, result] = any(
                self._outcome(tried, result) != self._outcome(tried, NONSENSE) for tried in accepting
            )
        return self._known[f, result]

    def _outcome(self, tried: _Tried, result: Any) -> State | Refusal:
        return self._trial.outcome(tried.state, replace(tried.literal, result=result))

    def _accepts(self, tried: _Tried, result: Any) -> bool:
        return isinstance(self._outcome(tried, result), State)

    def _distinguishes(self, f: str, *results: Any) -> bool:
        return any(len({self._outcome(tried, result) for result in results}) > 1 for tried in self._tried[f])

    def _takes_literal(self, f: str) -> bool:
        every = self._tried[f]
        takes_flags = self._distinguishes(f, Truth.TRUE, Truth.FALSE)
        if f == "cas" and not takes_flags and self._distinguishes(f, *_CAS_RESULTS) and not self._takes_as_is(every):
            return False
        if any(self._usage.uses_field(tried.literal.result) for tried in every):
            return True
        changed = [tried for tried in every if tried.conventional.result not in (None, UNKNOWN, tried.literal.result)]
        if changed and f != "cas":
            return self._fits_literal_better(changed)
        if all(tried.conventional.result in (None, UNKNOWN) for tried in every):
            return takes_flags or not self._expects_no_result(every)
        return True

    def _takes_as_is(self, every: list[_Tried]) -> bool:
        """Whether it accepts a recorded result, and not the conventional form of it."""
        accepted = (tried for tried in every if self._accepts(tried, tried.literal.result))
        answered = (tried for tried in accepted if tried.literal.result != tried.literal.value)  # not an echo
        return any(not self._accepts(tried, tried.conventional.result) for tried in answered)

    def _ignores_results(self, every: list[_Tried]) -> bool:
        if self._usage.checks_results_at_once:
            return False
        if not self._has_step:
            return True
        for tried in every:
            results = [tried.literal.result, None, NONSENSE, Truth.TRUE, Truth.FALSE, *_CAS_RESULTS]
            if tried.conventional.result is not UNKNOWN:
                results.append(tried.conventional.result)
            if len({self._outcome(tried, result) for result in results}) > 1:
                return False
        return any(self._accepts(tried, NONSENSE) for tried in every) or all(map(self._rejects_request, every))

    def _rejects_request(self, tried: _Tried) -> bool:
        unanswered = replace(tried.literal, result=UNKNOWN, ret=NEVER)
        return self._trial.outcome(tried.state, unanswered) is Refusal.REJECTED

    def _fits_literal_better(self, changed: list[_Tried]) -> bool:
        if all(self._outcome(tried, tried.conventional.result) is Refusal.RAISED for tried in changed):
            return True
        return any(self._accepts(tried, tried.literal.result) for tried in changed)

    def _expects_no_result(self, every: list[_Tried]) -> bool:
        if not all(self._accepts(tried, None) for tried in every):
            return False
        only_echoes = all(tried.literal.result in (tried.literal.value, tried.literal.key) for tried in every)
        acknowledgements = (Truth.TRUE, "ok", "OK", ":ok")
        return only_echoes or all(tried.literal.result in acknowledgements for tried in every)


def with_literal_results(model: Model, conventional: History, literal: History) -> History:
    """For the history of a run, whose readings differ only in their results."""
    if model.convention == BUNDLED or conventional.ops == literal.ops:
        return conventional
    if model.convention == RECORDED:
        return replace(conventional, ops=literal.ops)
    by_index = {op.index: op for op in conventional.ops}
    expectations = Expectations(model, literal.ops, by_index, Usage(model, literal.ops, by_index))
    ops = [by_index[op.index] if op.f in expectations.conventional_functions else op for op in literal.ops]
    return replace(conventional, ops=ops)
