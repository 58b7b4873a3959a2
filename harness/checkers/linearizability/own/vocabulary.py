"""The names and strings in a user's class, and in the user's functions, classes and tables that it refers to."""

import dis
import inspect
import sys
from enum import Enum
from functools import partial
from types import CodeType, FunctionType, ModuleType
from typing import Any

from harness.checkers.linearizability.history import Truth, freeze
from harness.checkers.linearizability.models import fields
from harness.checkers.linearizability.sequential import Illegal
from harness.systems.references import all_names

MAX_OBJECTS = 50_000
_LABELS = frozenset({"name", "about", "__doc__", "__module__", "__qualname__", "__static_attributes__"})
_NOT_THE_USERS = sys.stdlib_module_names | {"harness", "nemesis"}
_FOR_FROZEN_VALUES = (Truth, Truth.TRUE, Truth.FALSE, freeze, fields.field, fields.is_map)


class Vocabulary:
    def __init__(self, root: object) -> None:
        self.strings: set[str] = set()
        self.names: set[str] = set()
        """The globals and attributes that the code uses."""
        self.members: set[str] = set()
        """The names that the classes define."""
        self.raises = False
        self._seen: dict[int, Any] = {}
        waiting = [root]
        while waiting and len(self._seen) < MAX_OBJECTS:
            value = waiting.pop()
            if id(value) not in self._seen:
                self._seen[id(value)] = value
                waiting += self._visit(value)
        self.can_reject = bool(waiting) or id(Illegal) in self._seen or "Illegal" in self.names

    @property
    def expects_frozen_values(self) -> bool:
        prints_flags = self.strings & {"true", "false"} and self.names & {"str", "repr"} and "lower" not in self.names
        return bool(prints_flags) or any(id(value) in self._seen for value in _FOR_FROZEN_VALUES)

    def choose(self, *spellings: str) -> str:
        """The first spelling that the code has as a string, or else as a method such as ``on_lock``, or else the first."""
        for spelling in spellings:
            if spelling in self.strings:
                return spelling
        for spelling in spellings:
            ending = "_" + spelling.replace("-", "_")
            if any(f"_{member}".endswith(ending) for member in self.members):
                return spelling
        return spellings[0]

    def _visit(self, value: Any) -> list[Any]:
        """Record the value, and return what it refers to."""
        if isinstance(value, str) and not isinstance(value, Enum):
            self.strings.add(value)
            return []
        if isinstance(value, dict):
            return [*value.keys(), *value.values(), type(value)]
        if isinstance(value, list | tuple | set | frozenset):
            return [*value, type(value)]
        if isinstance(value, CodeType):
            self.names.update(value.co_names)
            self.raises |= any(step.opname == "RAISE_VARARGS" for step in dis.get_instructions(value))
            return list(value.co_consts)
        if isinstance(value, FunctionType):
            return _used_by(value) if _is_users(value) else []
        if isinstance(value, type):
            return self._visit_class(value) if _is_users(value) else []
        if isinstance(value, partial):
            return [value.func, value.args, value.keywords]
        if _is_users(type(value)):
            return [type(value), *getattr(value, "__dict__", {}).values()]
        return [type(value), *(getattr(value, name, None) for name in ("__func__", "__wrapped__", "fget"))]

    def _visit_class(self, class_: type) -> list[Any]:
        members = {name: member for name, member in vars(class_).items() if name not in _LABELS}
        self.members.update(members)
        return [*members.values(), *class_.__bases__]


def _is_users(definition: Any) -> bool:
    return str(definition.__module__).partition(".")[0] not in _NOT_THE_USERS


def _used_by(function: FunctionType) -> list[Any]:
    names = set(all_names(function.__code__))
    used = [function.__globals__.get(name) for name in names]
    used += inspect.getclosurevars(function).nonlocals.values()
    modules = [value for value in used if isinstance(value, ModuleType)]
    for module in modules:
        if module.__name__ not in sys.stdlib_module_names:
            used += [vars(module).get(name) for name in names]
    return [function.__code__, function.__defaults__, *used]
