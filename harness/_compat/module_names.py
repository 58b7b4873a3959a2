"""Gives a module the old names that ``old_names.py`` lists for it.

An old name is imported on first use. Patching an old constant patches the current one, so that it still has an effect.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from types import ModuleType

from harness._compat.old_modules import SPLIT
from harness._compat.old_names import NAMES, PLANTED_BUGS

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_previous_values: dict[tuple[ModuleType, str], list[object]] = {}
"""(module, old constant) -> its value before each assignment that has not been undone."""


def resolve(target: str, default_module: str = "") -> Any:
    """Look up ``module:name``, or ``name`` in the default module."""
    module, _, name = target.rpartition(":")
    return getattr(import_module(module or default_module), name)


def add_old_names(module: ModuleType) -> None:
    """Give the module a ``__getattr__`` and a ``__dir__`` (PEP 562) that know its old names."""
    here = module.__name__
    names = NAMES.get(here, {})
    planted_bugs = PLANTED_BUGS.get(here, {})

    def find(name: str) -> Any:
        if name in names:
            return resolve(names[name], here)
        if name in planted_bugs:
            return resolve("harness._compat.paxos_roles:bundled_bug")(planted_bugs[name])
        if name == "__all__" and (names or planted_bugs):  # for `from module import *`
            return [attribute for attribute in dir(module) if not attribute.startswith("_")]
        # This package used to be a module. Its submodules take precedence over that module's names.
        if here in SPLIT and not name.startswith("__") and not find_spec(f"{here}.{name}"):
            return resolve(name, SPLIT[here])
        raise AttributeError(f"module {here!r} has no attribute {name!r}")

    def all_names() -> list[str]:
        return sorted({*vars(module), *names, *planted_bugs})

    module.__dict__["__getattr__"] = find
    module.__dict__["__dir__"] = all_names
    if any(name.isupper() for name in names):
        module.__class__ = _ModuleWithOldConstants


def _current_location(module: ModuleType, name: str) -> tuple[ModuleType, str]:
    """The module and the name that a constant has today. It may have moved several times, or never."""
    while name.isupper() and name in NAMES.get(module.__name__, {}):
        path, _, name = NAMES[module.__name__][name].rpartition(":")
        module = import_module(path or module.__name__)
    return module, name


class _ModuleWithOldConstants(ModuleType):
    """Assigning to an old constant sets the current one. Deleting it, as patching tools do at the end, undoes that."""

    def __setattr__(self, name: str, value: object) -> None:
        module, current_name = _current_location(self, name)
        if module is not self or current_name != name:
            _previous_values.setdefault((self, name), []).append(getattr(module, current_name))
        ModuleType.__setattr__(module, current_name, value)

    def __delattr__(self, name: str) -> None:
        previous_values = _previous_values.get((self, name))
        if previous_values:
            module, current_name = _current_location(self, name)
            setattr(module, current_name, previous_values.pop())
        else:
            super().__delattr__(name)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle by name, as cloudpickle does for a plain module."""
        return import_module, (self.__name__,)


class FunctionAndModule:
    """A public function, such as ``harness.run``, whose name used to be a module.

    Attribute access goes to that module.
    """

    def __init__(self, function: Callable[..., Any], module: str) -> None:
        copied = {name: getattr(function, name) for name in ("__name__", "__qualname__", "__doc__", "__module__")}
        vars(self).update(copied, __wrapped__=function, _module=module)

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self.__wrapped__(*arguments, **options)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return resolve(name, self._module)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(import_module(self._module), name, value)
