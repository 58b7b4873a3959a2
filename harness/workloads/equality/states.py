"""Two states are the same if they have the same content, in the same types, and share the same parts.

A search keeps only one of two such states. If it merged states that a later operation can tell apart, it would lose a
legal order. So this is stricter than ``==``: ``1`` is not ``True``, and every attribute counts, whatever ``__eq__`` says.
"""

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Hashable, Iterator
from contextlib import suppress
from enum import Enum
from functools import cached_property
from types import FunctionType
from typing import Any

_EXACT = frozenset({type(None), int, str, bytes})
"""A value of one of these types equals no value of another of them."""
_CONTAINERS = (list, dict, set, frozenset, tuple, deque)
_PICKLE_PROTOCOL = 4


def fingerprint(state: Any, *, ordered: bool = False, skips_defaults: bool = False) -> Hashable:
    """Equal for states that are the same. Raises TypeError for an object that hides its content, such as a lock.

    ``ordered``: the order of a dict counts. ``skips_defaults``: the entries that reading a ``defaultdict`` adds do not.
    """
    return Fingerprinter(ordered=ordered, skips_defaults=skips_defaults).take(state)


class Fingerprinter:
    def __init__(self, *, ordered: bool = False, skips_defaults: bool = False) -> None:
        self._ordered = ordered
        self._skips_defaults = skips_defaults
        self._visited: dict[int, tuple[int, Any]] = {}
        """The id of each object so far -> its number, and the object, which keeps the id in use."""
        self._has_shared_parts = False
        self._sorts_keys = False

    def take(self, state: Any) -> Hashable:
        content = self._content(state)
        if not self._has_shared_parts:
            return content
        # A shared part appears as its number, which must not depend on the order of a dict.
        self._sorts_keys = True
        self._visited.clear()
        return self._content(state)

    def _content(self, value: Any) -> Hashable:
        type_: type = type(value)
        if type_ in _EXACT:
            exact: Hashable = value
            return exact
        if type_ is bool or type_ is float:
            return type_, repr(value)  # NaN does not equal itself
        if type_ is tuple or type_ is frozenset:
            return type_, self._items(value)
        if isinstance(value, Enum | type):
            return type_, value
        if id(value) in self._visited:
            self._has_shared_parts = True
            number, _ = self._visited[id(value)]
            return object, number
        self._visited[id(value)] = len(self._visited), value
        if type_ in (list, dict, set):
            return type_, self._items(value)
        if isinstance(value, _CONTAINERS):
            parts: Hashable = self._items(value), self._attributes(value), getattr(value, "maxlen", None)
        else:
            parts = self._object(value)
        if is_immutable(value):  # sharing it makes no difference
            del self._visited[id(value)]
        return type_, parts

    def _items(self, container: Any) -> Hashable:
        if isinstance(container, dict):
            return self._entries(container)
        is_flat = _EXACT.issuperset(map(type, container))
        if isinstance(container, set | frozenset):
            return frozenset(container) if is_flat else _unordered([self._member(item) for item in container])
        return tuple(container if is_flat else map(self._content, container))

    def _entries(self, mapping: dict[Any, Any]) -> Hashable:
        entries = list(mapping.items())
        if self._skips_defaults and isinstance(mapping, defaultdict) and mapping.default_factory is not None:
            default = self._member(mapping.default_factory())
            entries = [(key, item) for key, item in entries if self._member(item) != default]
        if not _EXACT.issuperset(map(type, mapping.keys())):
            entries = [(self._member(key), item) for key, item in entries]
        is_ordered = self._ordered or isinstance(mapping, OrderedDict)
        if self._sorts_keys and not is_ordered:
            entries.sort(key=lambda entry: repr(entry[0]))
        pairs: list[Hashable] = [(key, self._content(item)) for key, item in entries]
        return tuple(pairs) if is_ordered else _unordered(pairs)

    def _member(self, value: Any) -> Hashable:
        """The content of a key, or of an item of a set. They come in any order, so their objects keep no numbers."""
        count = len(self._visited)
        content = self._content(value)
        while len(self._visited) > count:
            self._visited.popitem()
        return content

    def _object(self, value: Any) -> Hashable:
        if type(value) is FunctionType:
            return value.__code__, self._content(_captured_scalars(value))
        class_: Any = type(value)
        is_ordinary = class_.__reduce__ is object.__reduce__ and class_.__reduce_ex__ is object.__reduce_ex__
        if is_ordinary and hasattr(value, "__dict__") and not hasattr(class_, "__getnewargs__"):
            return self._attributes(value)
        reduced = value.__reduce_ex__(_PICKLE_PROTOCOL)
        if isinstance(reduced, str):
            return reduced
        return self._content(tuple(list(part) if isinstance(part, Iterator) else part for part in reduced[1:]))

    def _attributes(self, value: Any) -> Hashable:
        """The attributes in ``__dict__`` and in slots, without caches."""
        class_ = type(value)
        attributes: Any = object.__getstate__(value) or {}
        if isinstance(attributes, tuple):
            in_dict, in_slots = attributes
            attributes = {**(in_dict or {}), **in_slots}
        transient = getattr(class_, "transient_attributes", ())  # as a state machine declares them
        cached = {name for name in attributes if isinstance(getattr(class_, name, None), cached_property)}
        names = tuple(name for name in sorted(attributes) if name not in transient and name not in cached)
        return names, tuple(map(self._content, map(attributes.get, names)))


def is_immutable(value: Any) -> bool:
    """Whether its class defines a hash, which by Python's rules must never change."""
    hash_method: object = type(value).__hash__
    return hash_method not in (None, object.__hash__)


def _unordered(contents: list[Hashable]) -> Hashable:
    """Different objects in a set may have the same content, so repeats count."""
    distinct = frozenset(contents)
    return distinct if len(distinct) == len(contents) else (Counter, frozenset(Counter(contents).items()))


def _captured_scalars(function: FunctionType) -> list[Any]:
    """Copies of a state share their functions, so an object that one has captured is no part of the copy."""
    captured = list(function.__defaults__ or ())
    for cell in function.__closure__ or ():
        with suppress(ValueError):  # an empty cell
            captured.append(cell.cell_contents)
    return [value for value in captured if type(value) in (*_EXACT, bool, float)]
