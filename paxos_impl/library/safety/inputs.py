"""Inputs: checksums of what a class's commands can depend on, besides their arguments and the state.

They are taken from the running process, so it does not matter how a module was found, or where a constant came from.
``unverified.py`` compares those that a replay really uses.

==============  ==========================================================================================
key             checksum of
==============  ==========================================================================================
``Bank.FEE``    a class attribute, or a global that the user's code names: its value, or its compiled code
``#1a2b3c4d``   nothing; the user's code has a function with this checksum
``module fee``  the file of a loaded module
``$FEE``        an environment variable, in only 16 bits, because it may be a secret
``hash seed``   a string's hash
==============  ==========================================================================================
"""

import enum
import inspect
import os
import sys
import zlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from types import CellType, CodeType, FunctionType, LazyImportType, ModuleType
from typing import Any

from paxos_impl.library.safety.origins import file_of, is_data, is_own, is_standard, variables_of
from paxos_impl.library.safety.shapes import Shape, attributes_of, content_of, shape_of

HASH_SEED = "hash seed"
_WRAPPED = ("__wrapped__", "__func__", "fget", "fset", "func", "args", "keywords")
"""Where decorators, methods, properties and partial functions keep what they call."""
_module_sums: dict[str, tuple[object, int]] = {}
"""A module's file -> its spec, and its checksum when it was first seen. An edit does not change a loaded module."""


class Inputs:
    """With ``follows_loaded``, a name in the code may also mean a loaded module, which a function imports itself."""

    def __init__(self, machine: Any, follows_loaded: bool = True) -> None:
        self.sums = {f"${name}": zlib.crc32(os.fsencode(value)) & 0xFFFF for name, value in os.environ.items()}
        self.sums[HASH_SEED] = hash(HASH_SEED)
        self.code_sums: set[int] = set()
        """Those of the user's functions, and of the installed modules that they use directly."""
        self.modules: set[str] = set()
        """Those that the user's code is in, or names."""
        self._machine = machine
        self._home = machine.__module__
        self._follows_loaded = follows_loaded
        self._known: dict[int, tuple[Any, int]] = {}
        self._pending: list[tuple[str, Any]] = []
        self._loaded = 0
        self._sum(machine)
        for key, value in self._pending:  # it grows
            with suppress(Exception):  # from a user's __repr__, for example
                self.sums.setdefault(key, self._sum(value))
        self.sums |= {f"#{total:x}": 0 for total in self.code_sums}
        self._known.clear()
        self.add_new_modules()

    def add_new_modules(self) -> bool:
        """Returns whether any has been loaded since the last call."""
        if self._loaded == len(sys.modules):
            return False
        self._loaded = len(sys.modules)
        self.sums = self.sums | {
            f"module {name}": _sum_module(name) for name in [*sys.modules] if not is_standard(name)
        }
        return True

    def of_class_files(self) -> dict[str, int]:
        """What to assume of a process that has recorded no inputs, but only that it had the class's own files."""
        homes = {f"module {base.__module__}" for base in self._machine.__mro__}
        return {key: total for key, total in self.sums.items() if key in homes or key.startswith("$")}

    def _sum(self, value: Any) -> int:
        if type(value) in (str, int, float, bytes):
            return zlib.crc32(content_of(value))
        if id(value) not in self._known:
            self._known[id(value)] = (value, 0)  # it may contain itself
            self._known[id(value)] = (value, zlib.crc32(ascii(self._describe(value)).encode()))
        return self._known[id(value)][1]

    def _describe(self, value: Any) -> Any:
        kind: Any = type(value)
        if isinstance(value, ModuleType):
            return self._sum_installed(value.__name__)
        if isinstance(value, type):
            self._add_attributes(value)
            return value.__name__, self._sum_installed(value.__module__)
        if isinstance(value, FunctionType) and is_own(value.__globals__.get("__name__", ""), self._home):
            self._add_code(value.__code__, value.__globals__)
            cells = [cell.cell_contents for cell in value.__closure__ or () if cell != CellType()]
            return sum_code(value.__code__), self._sum((value.__defaults__, value.__kwdefaults__, cells))
        if value is not os.environ and (isinstance(value, Mapping) or is_data(kind, self._home)):
            return self._sum(kind), self._describe_data(value)
        if not is_standard(kind.__module__):
            return self._sum(kind)
        parts = [getattr(value, name, None) for name in ("__name__", *_WRAPPED)]
        return self._sum(parts), self._sum_installed(getattr(value, "__module__", None) or "builtins")

    def _describe_data(self, value: Any) -> Any:
        shape = shape_of(value.__class__)
        if isinstance(value, Mapping):
            return sorted((self._sum(key), self._sum(item)) for key, item in value.items())
        if isinstance(value, enum.Enum):
            return self._sum(value.value)
        if shape is Shape.VALUE:
            return content_of(value)
        if shape is Shape.OBJECT:
            return self._sum(attributes_of(value))
        parts = list(map(self._sum, value))
        return sorted(parts) if shape is Shape.SET else parts

    def _sum_installed(self, module: str) -> int:
        """An installed package counts by its files, because its variables may differ in every process."""
        if is_standard(module) or is_own(module, self._home):
            return 0
        self.code_sums.add(_sum_module(module))
        return _sum_module(module)

    def _add_attributes(self, kind: type) -> None:
        for base in [base for base in kind.__mro__ if is_own(base.__module__, self._home)]:
            for name, value in vars(base).items():
                if not name.startswith("__") or isinstance(value, FunctionType):
                    self._pending.append((f"{kind.__name__}.{name}", value))

    def _add_code(self, code: CodeType, variables: dict[str, Any]) -> None:
        self.code_sums.add(sum_code(code))
        for inner in code.co_consts:
            if isinstance(inner, CodeType):
                self._add_code(inner, variables)
        self._add_named(code.co_names, variables, set())
        for name in code.co_names if self._follows_loaded else ():
            for module in {name, f"{variables.get('__package__')}.{name}"} & sys.modules.keys():
                self._add_named(code.co_names, variables_of(module), set())

    def _add_named(self, names: Iterable[str], variables: dict[str, Any], visited: set[str]) -> None:
        """Add the variables of a module that have these names, and likewise those of the modules among them."""
        module = variables.get("__name__", "")
        if module in visited or is_standard(module):
            return
        visited.add(module)
        self.modules.add(module)
        stem = Path(variables.get("__file__") or module).stem  # the same whether it runs as a script or is imported
        for name in [name for name in names if name in variables and not name.startswith("__")]:
            with suppress(Exception):  # a lazy import may fail
                value = variables[name]
                if isinstance(value, LazyImportType):
                    value = value.resolve()
                self._pending.append((f"{module if stem == '__init__' else stem}.{name}", value))
                if isinstance(value, ModuleType):
                    self._add_named(names, vars(value), visited)


def sum_code(code: CodeType) -> int:
    """It depends on neither line numbers nor the docstring."""
    constants = []
    for value in code.co_consts[bool(code.co_flags & inspect.CO_HAS_DOCSTRING) :]:
        if isinstance(value, frozenset):
            value = sorted(map(ascii, value))
        constants.append(sum_code(value) if isinstance(value, CodeType) else value)
    names = (code.co_names, code.co_varnames, code.co_freevars)
    return zlib.crc32(code.co_code + code.co_exceptiontable + ascii((constants, names)).encode())


def _sum_module(name: str) -> int:
    file, spec = file_of(name), variables_of(name).get("__spec__")
    if file not in _module_sums or _module_sums[file][0] is not spec:
        _module_sums[file] = (spec, 0)
        with suppress(OSError):
            _module_sums[file] = (spec, zlib.crc32(Path(file).read_bytes()))
    return _module_sums[file][1]
