"""Observes which names, words and fields of a history a user's model uses, by running it on them.

The model gets strings that report what it compares them with, also in a look-up. Text that it only puts into a message
is never compared, so the wording of a message cannot change what the model gets.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from msgspec.structs import astuple, replace

from harness.checkers.linearizability.history import NEVER, UNKNOWN, FrozenMap, History, Op
from harness.checkers.linearizability.own.states import State
from harness.checkers.linearizability.own.trial import NONSENSE, Refusal, Trial, overrides, sample
from harness.checkers.linearizability.own.values import Dict, Pairs, thaw_op
from harness.checkers.linearizability.sequential import Model


def _watched_strings(compared: set[str]) -> Callable[[str], str]:
    """A type of strings that add to ``compared`` each ordinary string that they are compared with."""

    class Watched(str):
        __slots__ = ()
        __hash__ = str.__hash__

        def __eq__(self, other: object) -> bool:
            if isinstance(other, str) and not isinstance(other, Watched):
                compared.add(other)
            return str.__eq__(self, other)

        def __ne__(self, other: object) -> bool:
            return not self == other

    return Watched


class Usage:
    """``conventional`` has the operations by their index, as the bundled models get them."""

    def __init__(self, model: Model, literal: list[Op], conventional: Mapping[int, Op]) -> None:
        self.words: set[str] = set()
        """The strings that the model has looked for in arguments and results."""
        self.uses_keys = model.keyed
        self.checks_results_at_once = False
        """Whether its ``check_history`` reads results."""
        self.accepted_names: set[str] = set()
        self.needs_whole_argument: set[str] = set()
        """The functions that it has accepted with the recorded argument, but with neither the conventional one nor nonsense."""
        queries = () if model.queries is Model.queries else model.queries
        self._compared_names = {*model.functions, *model.overwrites, *queries}
        self._effective_names: set[str] = set()
        """The names that it treats differently from an unknown one, as by calling a method ``on_NAME``."""
        self._as_name = _watched_strings(self._compared_names)
        self._as_word = _watched_strings(self.words)
        self._trial = Trial(model, Dict)
        self._trial_with_pairs = Trial(model, Pairs)
        tried = list(sample(literal, conventional))
        for op in tried:
            self._observe(op, conventional[op.index])
        if overrides(model, "check_history"):
            self._observe_whole(model, tried)
            self._observe_whole(model, [conventional[op.index] for op in tried])

    def name_for(self, written: str, standard: str) -> str:
        """The written name of a function, unless the model knows only the standard one."""
        for known in (self._compared_names, self._effective_names):
            if written in known:
                return written
            if standard in known:
                return standard
        return written

    def uses_field(self, value: Any) -> bool:
        """Whether the value is a map or a list of maps, and the model has looked up one of their keys."""
        if isinstance(value, FrozenMap):
            return any(key in self.words for key, _ in value)
        return isinstance(value, tuple) and any(map(self.uses_field, value))

    def _observe(self, literal: Op, conventional: Op) -> None:
        state = self._trial.state_before(conventional)
        if literal.f != conventional.f:
            for op in (literal, conventional, replace(literal, result=UNKNOWN, ret=NEVER)):
                self._try_names(state, op, (literal.f, conventional.f))
            self._try_names(state, replace(conventional, result=NONSENSE), (literal.f, conventional.f))
        name = self.name_for(literal.f, conventional.f)
        as_recorded = replace(literal, f=name)
        converted = replace(conventional, f=name)
        outcome = self._outcome(state, as_recorded)
        converted_outcome = self._outcome(state, converted)
        if literal.key != conventional.key:
            self.uses_keys |= self._outcome(state, replace(converted, key=NONSENSE)) != converted_outcome
        if isinstance(outcome, State) and literal.value not in (None, conventional.value):
            others = (replace(as_recorded, value=value) for value in (conventional.value, NONSENSE))
            if all(isinstance(self._outcome(state, other), Refusal) for other in others):
                self.needs_whole_argument.add(literal.f)
        self._trial.keep(conventional, outcome if isinstance(outcome, State) else converted_outcome)

    def _try_names(self, state: State, op: Op, names: tuple[str, str]) -> None:
        with_unknown_name = self._outcome(state, replace(op, f=NONSENSE))
        for name in names:
            outcome = self._outcome(state, replace(op, f=name))
            if outcome != with_unknown_name:
                self._effective_names.add(name)
            if isinstance(outcome, State):
                self.accepted_names.add(name)

    def _outcome(self, state: State, op: Op) -> State | Refusal:
        watched = self._watched(op)
        outcome = self._trial.outcome(state, watched)
        return self._trial_with_pairs.outcome(state, watched) if outcome is Refusal.RAISED else outcome

    def _observe_whole(self, model: Model, ops: list[Op]) -> None:
        attributes: set[str] = set()

        class WatchedOp(Op):
            def __getattribute__(self, name: str) -> Any:
                attributes.add(name)
                return super().__getattribute__(name)

        watched: list[Op] = [WatchedOp(*astuple(thaw_op(self._watched(op), Dict))) for op in ops]
        with suppress(Exception):  # the real check reports it, if it happens there too
            model.check_history(History(watched))
        self.uses_keys |= "key" in attributes
        self.checks_results_at_once |= "result" in attributes

    def _watched(self, op: Op) -> Op:
        value = self._watched_value(op.value)
        return replace(op, f=self._as_name(op.f), value=value, result=self._watched_value(op.result))

    def _watched_value(self, value: Any) -> Any:
        if isinstance(value, tuple | frozenset):
            return type(value)(map(self._watched_value, value))
        return self._as_word(value) if type(value) is str else value
