"""Finds state outside a machine's instance: the class attributes, globals and closure variables that its code names."""

import copy
import enum
import inspect
import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from types import CodeType, FunctionType, ModuleType
from typing import Any

from paxos_impl.process.safety.fingerprints import sum_attributes
from paxos_impl.process.safety.shapes import Shape, attributes_of, shape_of
from paxos_impl.state_machine import StateMachine

VALUES_MAX = 10_000
"""A variable that starts with more values is taken for a constant table."""


@dataclass(frozen=True)
class _Variable:
    read: Callable[[], Any]
    write: Callable[[Any], None]
    is_inherited: bool = False
    """It is in the machine's class, so an attribute of the instance can take its place."""


class OuterVariables:
    """``machine`` must be new. ``construct`` makes another one."""

    def __init__(self, machine: StateMachine, construct: Callable[[], object]) -> None:
        self._machine = machine
        self._variables = _Search(type(machine)).run()
        self._first_sums = {name: self._sum(name) for name in self._variables}
        if self._variables:
            construct()
        for name in self.changed():  # by the constructor, such as a count of instances
            del self._variables[name]
        self._first_values = _copies({name: variable.read() for name, variable in self._variables.items()})

    def watches(self, name: str) -> bool:
        return name in self._variables

    def changed(self) -> list[str]:
        return [name for name in self._variables if self._sum(name) != self._first_sums[name]]

    def values(self, names: Collection[str], machine: object) -> dict[str, Any]:
        """These variables, as this machine sees them."""
        return {
            name: getattr(machine, name, None) if self._variables[name].is_inherited else self._variables[name].read()
            for name in names
        }

    @contextmanager
    def reset(self, names: Collection[str]) -> Iterator[None]:
        """Give these variables their first values for a while, as in a process that has just started."""
        first = {name: value for name, value in self._first_values.items() if name in names}
        with ExitStack() as undo:
            for name, value in _copies(first).items():
                variable = self._variables[name]
                undo.callback(variable.write, variable.read())
                variable.write(value)
            yield

    def _sum(self, name: str) -> dict[str, int] | None:
        try:
            return sum_attributes({name: self._variables[name].read()}, self._machine)
        except Exception:  # from a user's __repr__, for example
            return None


class _Search:
    """Follows names from the machine's class through the user's functions, classes and modules."""

    def __init__(self, machine: type[StateMachine]) -> None:
        self._machine = machine
        self._found: dict[str, _Variable] = {}
        self._seen: set[tuple[int, str]] = set()
        self._pending: list[Any] = [machine]

    def run(self) -> dict[str, _Variable]:
        while self._pending:
            code = self._pending.pop()
            if not self._is_new(code, ""):
                continue
            if isinstance(code, type):
                self._search_class(code)
            else:
                self._search_function(code)
        return self._found

    def _search_class(self, kind: type) -> None:
        if not self._is_users(kind.__module__) or issubclass(kind, enum.Enum):
            return
        self._pending += kind.__bases__
        for name, value in list(vars(kind).items()):
            if name.startswith("__") or name in getattr(kind, "transient_attributes", ()):
                self._follow(value)
                continue
            is_inherited = kind in self._machine.__mro__
            label = name if is_inherited else f"{kind.__name__}.{name}"
            self._add(label, _Variable(partial(vars(kind).get, name), partial(setattr, kind, name), is_inherited))

    def _search_function(self, function: FunctionType) -> None:
        self._follow(getattr(function, "__wrapped__", None))
        if not self._is_users(function.__globals__.get("__name__", "")):
            return
        self._search_globals(function.__globals__, sorted(_names_in(function.__code__)))
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):  # the cell is empty
                if self._is_new(cell, ""):
                    self._add(name, _attribute(cell, "cell_contents"))
        if any(isinstance(default, dict | list | set) for default in function.__defaults__ or ()):
            self._add(f"{function.__name__}.__defaults__", _attribute(function, "__defaults__"))

    def _search_globals(self, namespace: dict[str, Any], names: list[str]) -> None:
        namespaces = [namespace]
        for space in namespaces:
            for name in filter(space.__contains__, names):
                value = space[name]
                if isinstance(value, ModuleType):
                    if self._is_users(value.__name__) and not any(vars(value) is known for known in namespaces):
                        namespaces.append(vars(value))
                elif not name.startswith("__") and self._is_new(space, name):
                    self._add(name, _Variable(partial(space.get, name), partial(space.__setitem__, name)))

    def _add(self, label: str, variable: _Variable) -> None:
        value = variable.read()
        self._follow(value)
        if label in self._machine.transient_attributes or not self._is_data(value):
            return
        while label in self._found:
            label += "'"
            variable = _Variable(variable.read, variable.write)
        self._found[label] = variable

    def _is_data(self, value: Any) -> bool:
        """The objects of other packages, such as loggers and metrics, are not."""
        shape = shape_of(value.__class__)
        module = type(value).__module__
        if shape is Shape.OBJECT and module not in sys.stdlib_module_names and not self._is_users(module):
            return False
        return shape is not Shape.OPAQUE and _is_small(value)

    def _follow(self, value: Any) -> None:
        if isinstance(value, staticmethod | classmethod):
            self._follow(value.__func__)
        elif isinstance(value, property):
            self._follow(value.fget)
        elif isinstance(value, type | FunctionType):
            self._pending.append(value)
        elif isinstance(value, dict):  # a table of handlers
            self._pending += filter(inspect.isfunction, islice(value.values(), VALUES_MAX))
        else:
            self._pending.append(type(value))

    def _is_new(self, owner: object, name: str) -> bool:
        is_new = (id(owner), name) not in self._seen
        self._seen.add((id(owner), name))
        return is_new

    def _is_users(self, module: str) -> bool:
        package, _, _ = module.partition(".")
        if package == "paxos_impl":
            return False
        if package == self._machine.__module__.partition(".")[0]:
            return True
        file = getattr(sys.modules.get(module), "__file__", None) or ""
        return package not in sys.stdlib_module_names and "-packages/" not in file


def _attribute(owner: object, name: str) -> _Variable:
    return _Variable(partial(getattr, owner, name), partial(setattr, owner, name))


def _names_in(code: CodeType) -> set[str]:
    inner = [_names_in(constant) for constant in code.co_consts if isinstance(constant, CodeType)]
    return set(code.co_names).union(*inner)


def _is_small(root: Any) -> bool:
    values = [root]
    seen = set()
    for value in values:
        if id(value) in seen:
            continue
        seen.add(id(value))
        shape = shape_of(value.__class__)
        if shape is Shape.OBJECT:
            values += attributes_of(value).values()
        elif shape not in (Shape.VALUE, Shape.OPAQUE):
            values += islice(value.values() if shape is Shape.MAPPING else value, VALUES_MAX)
        if len(values) > VALUES_MAX:
            return False
    return True


def _copies(values: dict[str, Any]) -> dict[str, Any]:
    """Deep copies that share what the originals share. A value that cannot be copied becomes None."""
    copies = dict.fromkeys(values)
    memo: dict[int, Any] = {}
    for name, value in values.items():
        with suppress(Exception):
            copies[name] = copy.deepcopy(value, memo)
    return copies
