"""Copies instances of a specification."""

import io
import pickle
import sys
import threading
from collections import OrderedDict, deque
from collections.abc import Callable
from enum import Enum
from types import FunctionType
from typing import Any

from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, place_of_class

_SCALARS = frozenset({type(None), int, str, bytes})
_NEVER_COPIED = (type, FunctionType, type(threading.Lock()), type(threading.RLock()))


class Copier:
    """Saves instances as bytes. Classes, functions and locks are shared between the copies."""

    def __init__(self, description: Description) -> None:
        self._description = description
        self._shared: list[Any] = []
        self._numbers: dict[int, int] = {}
        self._is_plain = True
        """Whether the standard pickler has coped so far. It is faster, but knows no lambdas or local classes."""

    def save(self, instance: Any) -> bytes:
        """Raises UserError."""
        if self._is_plain:
            try:
                return pickle.dumps(instance, pickle.HIGHEST_PROTOCOL)
            except TypeError, AttributeError, pickle.PicklingError, RecursionError:
                self._is_plain = False
        file = io.BytesIO()
        try:
            _Pickler(file, self._number_of).dump(instance)
        except (TypeError, pickle.PicklingError, RecursionError) as error:
            description = self._description
            raise UserError(
                f"{place_of_class(description.class_)}: the state of {description.name} cannot be copied ({error}); "
                "keep only plain data in it, and no connection, lock or generator"
            ) from error
        return file.getvalue()

    def load(self, saved: bytes) -> Any:
        return _Unpickler(io.BytesIO(saved), self._shared).load()

    def _number_of(self, code: Any) -> int:
        if id(code) not in self._numbers:
            self._numbers[id(code)] = len(self._shared)
            self._shared.append(code)
        return self._numbers[id(code)]


def _shared(number: int) -> Any:
    """Only its name is used: ``_Unpickler`` replaces it by a look-up."""
    raise NotImplementedError


class _Pickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, number_of: Callable[[Any], int]) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._number_of = number_of

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, _NEVER_COPIED) and value is not _shared:
            return _shared, (self._number_of(value),)
        return NotImplemented


class _Unpickler(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, shared: list[Any]) -> None:
        super().__init__(file)
        self._shared = shared

    def find_class(self, module: str, name: str) -> Any:
        if module == __name__ and name == _shared.__name__:
            return self._shared.__getitem__
        return getattr(sys.modules[module], name) if module in sys.modules else super().find_class(module, name)


def reverse_dicts(instance: Any) -> None:
    """Reverse every dict in the state, to find out whether an operation depends on their order."""
    seen: set[int] = set()
    waiting = [instance]
    while waiting:
        value = waiting.pop()
        if type(value) in _SCALARS or id(value) in seen or callable(value) or isinstance(value, Enum):
            continue
        seen.add(id(value))
        if isinstance(value, dict):
            waiting.extend(value.values())
            if not isinstance(value, OrderedDict):
                for key in reversed(list(value)):
                    value[key] = value.pop(key)
        elif isinstance(value, list | tuple | deque):
            waiting.extend(value)
        else:
            waiting.extend(getattr(value, "__dict__", {}).values())
