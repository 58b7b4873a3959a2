"""Finds out whether a user's model needs values in a form of the bundled models.

Those get ``Truth`` for a boolean, and a map as its pairs. A model *recognizes* a form if it treats that differently from
a stand-in that no model can know. Accepting more operations is not enough, because a model that cannot read a result
may well accept it.
"""

from collections.abc import Iterator, Sequence
from enum import Enum
from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import History, Op, Truth
from harness.checkers.linearizability.own.states import State
from harness.checkers.linearizability.own.trial import NONSENSE, Refusal, Trial, overrides, sample
from harness.checkers.linearizability.own.values import Dict, Pairs, has_map, thaw_op
from harness.checkers.linearizability.sequential import BUNDLED, RECORDED, Model

Form = type[Dict] | None
"""The type of maps among plain values, or ``FROZEN``."""
FROZEN = None


def possible_forms(model: Model, ops: Sequence[Op]) -> list[Form]:
    """One form, or two if the model recognizes both kinds of booleans, and treats them differently."""
    if model.convention in (BUNDLED, RECORDED):
        return [FROZEN if model.convention == BUNDLED else Dict]
    plain = _type_of_maps(model, ops)
    if not any(_has_flag(op.value) or _has_flag(op.result) for op in ops):
        return [plain]
    in_order = sorted(ops, key=lambda op: op.ret)
    flipped = {op.index for op in sample(ops) if _has_flag(op.result)}

    def behaviour(form: Form, flags: type[Enum]) -> list[Any]:
        return list(_behaviour(model, form, flags, in_order, flipped))

    with_truths = behaviour(FROZEN, Truth)
    if with_truths == behaviour(FROZEN, _StandIn):
        return [plain]
    with_booleans = behaviour(plain, Truth)
    if with_booleans == behaviour(plain, _StandIn):
        return [FROZEN]
    return [plain, FROZEN]


class _StandIn(Enum):
    """Like ``Truth``, in all but its identity and its text."""

    FALSE = False
    TRUE = True

    def __bool__(self) -> bool:
        return bool(self.value)


def _has_flag(value: Any) -> bool:
    return type(value) is Truth or (isinstance(value, tuple | frozenset) and any(map(_has_flag, value)))


def _with_flags(value: Any, flags: type[Enum], *, negated: bool = False) -> Any:
    if isinstance(value, tuple | frozenset):
        return type(value)([_with_flags(item, flags, negated=negated) for item in value])
    return flags(bool(value) != negated) if isinstance(value, Truth | _StandIn) else value


def _behaviour(model: Model, form: Form, flags: type[Enum], ops: list[Op], flipped: set[int]) -> Iterator[Any]:
    """How the model answers each operation, and those in ``flipped`` also with the opposite result."""
    ops = [replace(op, value=_with_flags(op.value, flags), result=_with_flags(op.result, flags)) for op in ops]
    if overrides(model, "check_history"):
        yield _whole_verdict(model, form, ops)
    trial = Trial(model, form)
    for op in ops:
        if op.index in flipped:
            opposite = replace(op, result=_with_flags(op.result, flags, negated=True))
            yield _refusal(trial.outcome(trial.state_before(op), opposite))
        yield _refusal(trial.advance(op))


def _refusal(outcome: State | Refusal) -> Refusal | None:
    return outcome if isinstance(outcome, Refusal) else None


def _whole_verdict(model: Model, form: Form, ops: Sequence[Op]) -> bool | Refusal | None:
    in_call_order = sorted(ops, key=lambda op: op.call)
    try:
        result = model.check_history(History([thaw_op(op, form) for op in in_call_order]))
    except Exception:  # the real check reports it, if it happens there too
        return Refusal.RAISED
    return None if result is None else result.legal


class _WholeKey(str):
    """A key such as "a1" could be unpacked as a pair without an error."""

    __slots__ = ()

    def __iter__(self) -> Iterator[str]:
        raise TypeError("a key is not a pair")


class _WholeKeys(Dict):
    def __iter__(self) -> Iterator[Any]:
        return (_WholeKey(key) if isinstance(key, str) else key for key in self.keys())


class _StandInPairs(Dict):
    def __iter__(self) -> Iterator[Any]:
        return ((NONSENSE, position) for position in range(len(self)))


def _type_of_maps(model: Model, ops: Sequence[Op]) -> type[Dict]:
    """``Dict``, unless the model works only with ``Pairs``."""
    if not any(has_map(op.value) or has_map(op.result) for op in ops):
        return Dict
    tried = list(sample(ops))
    errors_with_keys, accepted_with_keys = _run(model, _WholeKeys, tried)
    errors_with_pairs, accepted_with_pairs = _run(model, Pairs, tried)
    if errors_with_keys != errors_with_pairs:
        return Pairs if errors_with_pairs < errors_with_keys else Dict
    if not accepted_with_pairs > accepted_with_keys:
        return Dict
    _, accepted_with_stand_ins = _run(model, _StandInPairs, tried)
    return Dict if accepted_with_pairs == accepted_with_stand_ins else Pairs


def _run(model: Model, maps: type[Dict], ops: list[Op]) -> tuple[int, set[str]]:
    """The number of exceptions, and the functions that were accepted at least once with a result that is not empty."""
    trial = Trial(model, maps)
    errors = int(_whole_verdict(model, maps, ops) is Refusal.RAISED)
    accepted = set()
    for op in ops:
        outcome = trial.advance(op)
        if outcome is Refusal.RAISED:
            errors += 1
        elif isinstance(outcome, State) and op.result != ():
            accepted.add(op.f)
    return errors, accepted
