"""OutsideVariables: notices state that a class keeps in globals or in class attributes, which a snapshot could lose.

It watches every variable of the class's modules, and of those that they import, except other installed packages.
"""

import copy
import enum
import io
import os
import pickle
import site
import sys
import zlib
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from paxos_impl.process.safety.shapes import Shape, attributes_of, content_of, shape_of

_LIBRARY = tuple(f"{Path(__file__).parents[3] / name}/" for name in ("paxos_impl", "harness", "nemesis", "reports"))


class OutsideVariables:
    def __init__(self, machine: Any) -> None:
        self._machine = machine
        self._installed = _installed_directories(_file_of(machine.__module__))
        self._places: dict[str, tuple[Any, str]] = {}
        """The name in reports -> the variable's owner and attribute."""
        self._owners: dict[int, Any] = {}
        self._resources: dict[int, Any] = {}
        """What the first values refer to besides data. It must not be copied."""
        self._visit(machine)
        self._first_sums = {name: self._sum(name, self._resources) for name in self._places}
        self._first_values = self._copies({name: getattr(*place) for name, place in self._places.items()})

    def changed(self) -> list[str]:
        return [name for name, first in self._first_sums.items() if self._sum(name, {}) != first]

    def ignore_changed(self) -> None:
        for name in self.changed():
            del self._first_sums[name]

    def values(self, names: Collection[str], machine: object) -> dict[str, Any]:
        """These variables, as this machine sees them."""
        found = {}
        for name in names:
            owner, attribute = self._places[name]
            found[name] = getattr(machine if owner in self._machine.__mro__ else owner, attribute, None)
        return found

    @contextmanager
    def reset(self, names: Collection[str]) -> Iterator[None]:
        """Give these variables their first values for a while, as in a process that has just started."""
        with ExitStack() as undo:
            for name, value in self._copies({name: self._first_values[name] for name in names}).items():
                place = self._places[name]
                undo.callback(setattr, *place, getattr(*place, None))
                setattr(*place, value)
            yield

    def _copies(self, values: dict[str, Any]) -> dict[str, Any]:
        """Deep copies that share what the originals share. A value that cannot be copied becomes None."""
        copies = dict.fromkeys(values)
        memo = dict(self._resources)
        for name, value in values.items():
            with suppress(Exception):
                copies[name] = copy.deepcopy(value, memo)
        return copies

    def _visit(self, owner: Any) -> None:
        module = owner.__name__ if isinstance(owner, ModuleType) else owner.__module__
        if id(owner) in self._owners or not (
            self._is_own(module) or (module == "abc" and owner in self._machine.__mro__)
        ):
            return
        self._owners[id(owner)] = owner
        if isinstance(owner, FunctionType):
            if owner.__defaults__:
                self._watch(f"{owner.__name__}.__defaults__", owner, "__defaults__", owner.__defaults__)
            for name, cell in zip(owner.__code__.co_freevars, owner.__closure__ or (), strict=True):
                with suppress(ValueError):  # the cell is empty
                    self._watch(name, cell, "cell_contents", cell.cell_contents)
        elif not isinstance(owner, enum.EnumType):
            prefix = f"{owner.__name__}." if isinstance(owner, type) and owner not in self._machine.__mro__ else ""
            for name, value in list(vars(owner).items()):
                if not name.startswith("__") and name not in vars(owner).get("transient_attributes", ()):
                    self._watch(prefix + name, owner, name, value)
        for other in (*getattr(owner, "__bases__", ()), sys.modules.get(module, owner)):
            self._visit(other)

    def _watch(self, name: str, owner: Any, attribute: str, value: Any) -> None:
        kind = type(value)
        if issubclass(kind, ModuleType | type | FunctionType):
            self._visit(value)
        elif self._is_data(kind) and name not in self._machine.transient_attributes:
            self._visit(kind)
            while name in self._places:
                name += "'"
            self._places[name] = (owner, attribute)

    def _is_own(self, module: str) -> bool:
        """Whether it belongs to the class's package, or lies outside the directories of installed ones."""
        package, _, _ = str(module).partition(".")
        file = _file_of(module)
        if package == self._machine.__module__.partition(".")[0]:
            return not file.startswith(_LIBRARY) and package != "abc"  # which ``type(…)`` names as the module
        return package not in sys.stdlib_module_names and not file.startswith(_LIBRARY + self._installed)

    def _is_data(self, kind: Any) -> bool:
        """The objects of other packages, such as loggers and metrics, are not."""
        if shape_of(kind) is Shape.OBJECT:
            return kind.__module__ in sys.stdlib_module_names or self._is_own(kind.__module__)
        return shape_of(kind) is not Shape.OPAQUE

    def _sum(self, name: str, resources: dict[int, Any]) -> int:
        """Pickling is only a quick way to read all of a value. Nothing is unpickled."""
        content = io.BytesIO()
        with suppress(Exception):  # from a user's __repr__, for example
            _Reader(content, self._is_data, resources).dump(getattr(*self._places[name]))
        return zlib.crc32(content.getbuffer())


def _file_of(module: str) -> str:
    return getattr(sys.modules.get(module), "__file__", None) or ""


@cache
def _installed_directories(own_file: str) -> tuple[str, ...]:
    """Python's own, and the others on its path in which an installer has left its records."""
    paths = [Path(path).absolute() for path in sys.path]
    others = [path for path in paths if os.access(path, os.R_OK) and any(path.glob("*.dist-info"))]
    foreign = [path for path in others if path not in Path(own_file).parents]
    return tuple(f"{path}/" for path in (*site.getsitepackages(), *foreign))


class _Reader(pickle.Pickler):
    def __init__(self, file: io.BytesIO, is_data: Callable[[type], bool], resources: dict[int, Any]) -> None:
        super().__init__(file)
        self._is_data = is_data
        self._resources = resources

    def reducer_override(self, value: Any) -> Any:
        kind: Any = type(value)
        if not self._is_data(kind):
            self._resources[id(value)] = value
            return NotImplemented if value is tuple else (tuple, ())
        readers: dict[Shape, Any] = {Shape.VALUE: content_of, Shape.OBJECT: attributes_of, Shape.MAPPING: dict}
        return tuple, (), readers.get(shape_of(kind), list)(value)
