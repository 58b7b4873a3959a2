"""What a Python process has for itself: its modules, its part of ``sys``, its environment and its patches.

The code of this backend has an interpreter too, ``HOST``. Its modules are the real ones.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from types import ModuleType
from typing import Any
from weakref import WeakValueDictionary

from harness.programs.in_process.core.cpython import address_of, module_table

_STREAMS = ("stdin", "stdout", "stderr", "__stdin__", "__stdout__", "__stderr__")
_OWN_IN_SYS = ("modules", "path", "meta_path", "argv", "orig_argv", *_STREAMS)
ABSENT = sentinel("ABSENT")
_SYS = vars(sys)
_REAL_SYS = {name: _SYS[name] for name in _OWN_IN_SYS}
_TABLE = module_table()


@dataclass
class Patch:
    attributes: dict[str, Any]
    name: str
    original: Any
    value: Any

    def put(self, value: Any) -> None:
        if value is ABSENT:
            self.attributes.pop(self.name, None)
        else:
            self.attributes[self.name] = value


class Interpreter:
    def __init__(self, modules: dict[str, ModuleType], *, keeps_patches: bool = True) -> None:
        """Unless it ``keeps_patches`` to itself, its changes to a shared module hold for all."""
        self.modules = modules
        self.sys: dict[str, Any] = _REAL_SYS | {"modules": modules}
        self.environment: dict[bytes, bytes] = {}
        self.serials: Iterator[int] = count(1)
        """The hashes of its objects; see ``identities.py``."""
        self.exit_functions: list[Callable[[], object]] = []
        self.writers: WeakValueDictionary[int, Any] = WeakValueDictionary()
        """Its buffered files, which Python flushes when it exits."""
        self.socket_timeout_s: float | None = None
        self.place = ""
        """Interpreters at different places get separate copies of code, which CPython specializes for its classes."""
        self._address = address_of(modules)
        self._keeps_patches = keeps_patches
        self._patches: dict[tuple[int, str], Patch] = {}

    def activate(self) -> None:
        previous = Active.interpreter
        if previous._patches:
            for patch in previous._patches.values():
                patch.put(patch.original)
        if self._patches:
            for patch in self._patches.values():
                patch.put(patch.value)
        _TABLE[0] = self._address
        _SYS.update(self.sys)
        Active.interpreter = self

    @contextmanager
    def activated(self) -> Iterator[None]:
        previous = Active.interpreter
        self.activate()
        try:
            yield
        finally:
            previous.activate()

    def assign(self, attributes: dict[str, Any], name: str, value: Any) -> None:
        """Change an attribute of a shared module. The interpreter must be active."""
        original = attributes.get(name, ABSENT)
        patch = Patch(attributes, name, original, value)
        if attributes is _SYS and name in self.sys:
            self.sys[name] = value
        else:
            self.keep(patch)
        patch.put(value)

    def keep(self, patch: Patch) -> None:
        """The caller makes the change. It is undone whenever another interpreter is active."""
        if self._keeps_patches and patch.original is not patch.value:
            self._patches.setdefault((address_of(patch.attributes), patch.name), patch).value = patch.value


HOST = Interpreter(sys.modules, keeps_patches=False)


class _Active:
    __slots__ = ("interpreter",)

    def __init__(self) -> None:
        self.interpreter = HOST


Active = _Active()


class _LikeModuleType(type):
    """Code takes ``type(sys)`` for the class of all modules."""

    def __call__(cls, *arguments: Any) -> ModuleType:
        return ModuleType(*arguments)

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, ModuleType)


class SharedModule(ModuleType, metaclass=_LikeModuleType):
    """The class of a module that several interpreters have. What one of them assigns, the others do not see."""

    def __setattr__(self, name: str, value: Any) -> None:
        if name == "__class__":
            super().__setattr__(name, value)
        else:
            Active.interpreter.assign(vars(self), name, value)

    def __delattr__(self, name: str) -> None:
        getattr(self, name)
        Active.interpreter.assign(vars(self), name, ABSENT)


def shared(module: ModuleType) -> ModuleType:
    if type(module) is ModuleType:
        module.__class__ = SharedModule
    return module
