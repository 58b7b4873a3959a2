"""The values that a user's model gets: real booleans, lists and dicts.

Models of earlier releases got tuples instead, and a map as its sorted pairs. So these lists and dicts also equal those
tuples, and have their hashes.
"""

import operator
from collections.abc import Callable, Iterator
from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import FrozenMap, Op, Truth, freeze


def _as_tuples(compare: Callable[[Any, Any], bool]) -> Any:
    def method(self: list[Any], other: Any) -> Any:
        if isinstance(other, dict) or not isinstance(other, list | tuple):
            return NotImplemented
        return compare(tuple(self), tuple(other))

    return method


class List(list[Any]):
    __slots__ = ()
    __class__ = property(lambda _: tuple)  # for isinstance(value, tuple)
    __eq__ = _as_tuples(operator.eq)
    __ne__ = _as_tuples(operator.ne)
    __lt__ = _as_tuples(operator.lt)
    __le__ = _as_tuples(operator.le)
    __gt__ = _as_tuples(operator.gt)
    __ge__ = _as_tuples(operator.ge)

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(tuple(self))

    def __getitem__(self, index: Any) -> Any:
        found = super().__getitem__(index)
        return List(found) if isinstance(index, slice) else found

    def __add__(self, other: Any) -> Any:
        return List([*self, *other]) if isinstance(other, list | tuple) else NotImplemented

    def __radd__(self, other: Any) -> Any:
        return (*other, *self) if isinstance(other, tuple) else NotImplemented

    def __reduce_ex__(self, protocol: Any) -> Any:
        return List, (list(self),)


class Dict(dict[Any, Any]):
    __slots__ = ()

    def _pairs(self) -> tuple[Any, ...]:
        return tuple(sorted(self.items(), key=lambda pair: repr(freeze(pair))))

    def __eq__(self, other: object) -> bool:
        if type(other) in (tuple, FrozenMap):
            return self._pairs() == other
        return super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __lt__(self, other: Any) -> bool:
        return self._pairs() < (other._pairs() if isinstance(other, Dict) else other)

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(self._pairs())

    def __contains__(self, item: Any) -> bool:
        return super().__contains__(item) or item in self.items()

    def __reduce_ex__(self, protocol: Any) -> Any:
        return type(self), (list(self.items()),)


class Pairs(Dict):
    """A dict for a model that expects ``for key, value in op.result`` to work."""

    __slots__ = ()
    __class__ = property(lambda _: tuple)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._pairs())

    def __missing__(self, position: Any) -> Any:
        if type(position) is not int:
            raise KeyError(position)
        return self._pairs()[position]

    def __add__(self, other: Any) -> tuple[Any, ...]:
        return (*self, *other)

    def __radd__(self, other: Any) -> tuple[Any, ...]:
        return (*other, *self)


def thaw(value: Any, maps: type[Dict] = Dict) -> Any:
    """Undo ``freeze``. The result is a new object, which the model may change."""
    type_ = type(value)
    if type_ is Truth:
        return bool(value)
    if type_ is tuple:
        return List([thaw(item, maps) for item in value])
    if type_ is FrozenMap:
        return maps({thaw(key, maps): thaw(item, maps) for key, item in value})
    if type_ is frozenset:
        return frozenset(thaw(item, maps) for item in value)
    return value


def thaw_op(op: Op, maps: type[Dict] | None) -> Op:
    """Without ``maps``, the values stay frozen."""
    if maps is None:
        return op
    return replace(op, key=thaw(op.key, maps), value=thaw(op.value, maps), result=thaw(op.result, maps))


def has_map(value: Any) -> bool:
    if isinstance(value, FrozenMap):
        return True
    return isinstance(value, tuple | frozenset) and any(map(has_map, value))
