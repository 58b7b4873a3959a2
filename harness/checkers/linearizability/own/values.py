"""The values that a user's model gets: Python's booleans, lists and dicts, unless it declares the bundled convention."""

from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import FrozenMap, History, Op, Truth, freeze
from harness.checkers.linearizability.sequential import BUNDLED, Model


def thaw(value: Any) -> Any:
    """Undo ``freeze``. The result is a new object, which the model may change."""
    type_ = type(value)
    if type_ is tuple:
        return [thaw(item) for item in value]
    if type_ is FrozenMap:
        return {_hashable(key): thaw(item) for key, item in value}
    return _hashable(value)


def _hashable(value: Any) -> Any:
    """A key or a member of a set, in which a list must stay a tuple."""
    if type(value) in (tuple, frozenset):
        return type(value)(map(_hashable, value))
    return bool(value) if type(value) is Truth else value


def for_model(model: Model, op: Op) -> Op:
    if model.convention == BUNDLED:
        return op
    return replace(op, key=_hashable(op.key), value=thaw(op.value), result=thaw(op.result))


def for_engines(op: Op) -> Op:
    return replace(op, key=freeze(op.key), value=freeze(op.value), result=freeze(op.result))


def with_recorded_results(model: Model, bundled: History, recorded: History) -> History:
    """The history of a run as the model gets it. The two readings of a run differ only in their results."""
    return bundled if model.convention == BUNDLED else replace(bundled, ops=recorded.ops)
