"""Whether a user's model can reject anything, in its class or in the functions, classes and tables that it refers to.

This finds mistakes and words hints. It has no part in what the model gets.
"""

import dis
import inspect
import sys
from functools import partial
from types import CodeType, FunctionType, ModuleType
from typing import Any

from harness.checkers.linearizability.sequential import Illegal
from harness.systems.loading.used_names import all_names
from harness.systems.own_code.modules import resolved

MAX_OBJECTS = 50_000
_NOT_THE_USERS = sys.stdlib_module_names | {"harness", "nemesis"}


class ReachableCode:
    def __init__(self, root: object) -> None:
        self.names: set[str] = set()
        """The globals and attributes that the code uses."""
        self.raises = False
        self._imports_unseen_code = False
        self._seen: dict[int, Any] = {}
        waiting = [root]
        while waiting and len(self._seen) < MAX_OBJECTS:
            value = waiting.pop()
            if id(value) not in self._seen:
                self._seen[id(value)] = value
                waiting += self._visit(value)
        is_incomplete = bool(waiting) or self._imports_unseen_code
        self.can_reject = is_incomplete or id(Illegal) in self._seen or "Illegal" in self.names

    def _visit(self, value: Any) -> list[Any]:
        """Record the value, and return what it refers to."""
        if isinstance(value, dict):
            return [*value.keys(), *value.values(), type(value)]
        if isinstance(value, list | tuple | set | frozenset):
            return [*value, type(value)]
        if isinstance(value, CodeType):
            self.names.update(value.co_names)
            steps = list(dis.get_instructions(value))
            self.raises |= any(step.opname == "RAISE_VARARGS" for step in steps)
            imported = {step.argval.partition(".")[0] for step in steps if step.opname == "IMPORT_NAME"}
            self._imports_unseen_code |= not imported <= _NOT_THE_USERS
            return list(value.co_consts)
        if isinstance(value, FunctionType):
            return _used_by(value) if _is_users(value) else []
        if isinstance(value, type):
            return [*vars(value).values(), *value.__bases__] if _is_users(value) else []
        if isinstance(value, partial):
            return [value.func, value.args, value.keywords]
        if _is_users(type(value)):
            return [type(value), *getattr(value, "__dict__", {}).values()]
        return [type(value), *(getattr(value, name, None) for name in ("__func__", "__wrapped__", "fget"))]


def _is_users(definition: Any) -> bool:
    return str(definition.__module__).partition(".")[0] not in _NOT_THE_USERS


def _used_by(function: FunctionType) -> list[Any]:
    names = set(all_names(function.__code__))
    used = [resolved(function.__globals__.get(name)) for name in names]
    used += inspect.getclosurevars(function).nonlocals.values()
    modules = [value for value in used if isinstance(value, ModuleType)]
    for module in modules:
        if module.__name__ not in sys.stdlib_module_names:
            used += [resolved(vars(module).get(name)) for name in names]
    return [function.__code__, function.__defaults__, *used]
