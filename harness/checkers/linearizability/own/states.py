"""Lets the search keep and compare the states of a user's model, whatever their type."""

import copy
from collections import OrderedDict, deque
from collections.abc import Hashable
from enum import Enum
from typing import Any

from harness.checkers.linearizability.own.values import Dict

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
COPY_FIRST = "change and return copy.deepcopy(state) instead"
MAX_OBJECTS = 50
"""Further hashable objects in one state are compared by identity."""


class State:
    """A state that equals another one with the same content. ``value`` must never change."""

    __slots__ = ("_hash", "_key", "is_copied", "shares_objects", "value")

    def __init__(self, value: Any) -> None:
        self.value = value
        self.is_copied = not _is_shared(value)
        """Whether the model gets a copy."""
        objects: dict[int, int] = {}
        if self.is_copied or not isinstance(value, tuple | frozenset):
            self._key = _content(value, objects)
        else:
            self._key = value
        self.shares_objects = bool(objects)
        """Whether it is known to hold objects of the user's classes, which a copy may share with it."""
        self._hash = hash(self._key)

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        return isinstance(other, State) and self._key == other._key

    def copy(self, *, reverse_dicts: bool = False) -> Any:
        return _copy(self.value, reverse_dicts, {}) if self.is_copied else self.value

    def content(self) -> Hashable:
        """What the value holds now."""
        return _content(self.value, {})


def _is_shared(value: Any) -> bool:
    """Whether copies of a state share this value. They share hashable ones, which a model may compare by identity."""
    if isinstance(value, list | dict):
        return False
    try:
        hash(value)
    except TypeError:
        return False
    return True


def _copy(value: Any, reverse_dicts: bool, copies: dict[int, Any]) -> Any:
    if type(value) in _SCALARS or _is_shared(value):
        return value
    if id(value) in copies:
        return copies[id(value)]
    if isinstance(value, dict):
        items = list(value.items())
        if reverse_dicts and not isinstance(value, OrderedDict | Dict):
            items.reverse()
        copied: Any = copy.copy(value)
        copied.clear()
        for key, item in items:
            copied[key] = _copy(item, reverse_dicts, copies)
    elif type(value) in (list, tuple):
        copied = type(value)([_copy(item, reverse_dicts, copies) for item in value])
    elif type(value) is set:
        copied = set(value)
    elif hasattr(value, "__dict__") and not hasattr(value, "__len__"):
        copied = copies[id(value)] = copy.copy(value)
        vars(copied).update(_copy(vars(value), reverse_dicts, copies))
    else:
        copied = copy.deepcopy(value, copies)
    copies[id(value)] = copied
    return copied


def _content(value: Any, objects: dict[int, int]) -> Hashable:
    """``objects`` numbers the objects met so far, which may refer to each other."""
    type_ = type(value)
    if type_ in _SCALARS or isinstance(value, Enum) or callable(value):
        return type_, value
    if isinstance(value, dict):
        pairs = [(key, _content(item, objects)) for key, item in value.items()]
        return dict, tuple(pairs) if isinstance(value, OrderedDict) else frozenset(pairs)
    if isinstance(value, set | frozenset):
        return set, frozenset(value)
    if isinstance(value, list | tuple | deque | bytearray):
        return type_, tuple([_content(item, objects) for item in value])
    return _object_content(value, objects)


def _object_content(value: Any, objects: dict[int, int]) -> Hashable:
    is_shared = _is_shared(value)
    if is_shared and hash(value) != object.__hash__(value):  # it defines its own equality
        return value, hash(value)
    if id(value) in objects:
        return object, objects[id(value)]
    if is_shared and len(objects) >= MAX_OBJECTS:
        return object, value
    objects[id(value)] = len(objects)
    if not is_shared:
        return type(value), _content(value.__reduce_ex__(4)[1:3], objects)
    attributes = value.__getstate__()
    return type(value), _content(attributes, objects) if attributes else value
