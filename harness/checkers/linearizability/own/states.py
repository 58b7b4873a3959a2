"""Lets the search keep and compare the states of a user's model, whatever their type."""

import copy
from collections import OrderedDict
from collections.abc import Hashable
from types import ModuleType
from typing import Any

from harness.workloads.equality.states import Fingerprinter, is_immutable

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
COPY_FIRST = "change and return copy.deepcopy(state) instead"
MAX_DEPTH = 50
"""Hashable objects that are nested more deeply are compared with ``==``."""


class State:
    """A state that equals another one with the same content. ``value`` must never change."""

    __slots__ = ("_hash", "_is_own_key", "_key", "is_copied", "shares_objects", "value")

    def __init__(self, value: Any) -> None:
        self.value = value
        self.is_copied = not _is_shared(value)
        """Whether the model gets a copy."""
        self._is_own_key = not self.is_copied and isinstance(value, tuple | frozenset)
        """Such a value is quick to hash, and needs a fingerprint only once it meets an equal one."""
        fingerprinter = _SharingFingerprinter()
        self._key = value if self._is_own_key else fingerprinter.take(value)
        self.shares_objects = fingerprinter.has_mutable_objects
        """Whether it is known to hold objects of the user's classes, which a copy may share with it."""
        self._hash = hash(self._key)

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, State) or self._is_own_key != other._is_own_key or self._key != other._key:
            return False
        return not self._is_own_key or self.value is other.value or self.content() == other.content()

    def copy(self, *, reverse_dicts: bool = False) -> Any:
        return _copy(self.value, reverse_dicts, {}) if self.is_copied else self.value

    def content(self) -> Hashable:
        """What the value holds now."""
        return _SharingFingerprinter().take(self.value)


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
        if reverse_dicts and not isinstance(value, OrderedDict):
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


class _SharingFingerprinter(Fingerprinter):
    """The copies of a model's state share hashable objects, so one without visible content can stand for itself."""

    has_mutable_objects = False
    _depth = 0
    _in_member = False

    def _member(self, value: Any) -> Hashable:
        was_in_member = self._in_member
        self._in_member = True
        content = super()._member(value)
        self._in_member = was_in_member
        return content

    def _object(self, value: Any) -> Hashable:
        if _is_shared(value) and self._stands_for_itself(value):
            return value, hash(value)
        self.has_mutable_objects |= not is_immutable(value)
        self._depth += 1
        content = super()._object(value)
        self._depth -= 1
        return content

    def _stands_for_itself(self, value: Any) -> bool:
        if callable(value) or isinstance(value, ModuleType) or self._depth >= MAX_DEPTH:
            return True
        is_found_by_identity = self._in_member and not is_immutable(value)
        return is_found_by_identity or not object.__getstate__(value)
