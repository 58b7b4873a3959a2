"""OutsideVariables: notices state that a class keeps in globals or in class attributes, which a snapshot could lose.

It watches every variable of the class's modules, of those that they use, and of those that the node loads later, except
other installed packages.
"""

import atexit
import copy
import enum
import io
import pickle
import sys
import threading
import weakref
import zlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from types import CodeType, FunctionType, ModuleType
from typing import Any

from paxos_impl.library.safety.origins import is_data, is_own
from paxos_impl.library.safety.shapes import Shape, attributes_of, content_of, shape_of
from paxos_impl.library.safety.watchdog import frames_of_command

_watchers: weakref.WeakSet[OutsideVariables] = weakref.WeakSet()


class OutsideVariables:
    def __init__(self, machine: Any, modules: Collection[str] = ()) -> None:
        self.thread = threading.get_ident()
        self._machine = machine
        self._is_own = partial(is_own, home=machine.__module__)
        self._is_data = partial(is_data, home=machine.__module__)
        self._places: dict[str, tuple[Any, str]] = {}
        """The name in reports -> the variable's owner and attribute."""
        self._owners: dict[int, Any] = {}
        self._resources: dict[int, Any] = {}
        """What the first values refer to besides data. It must not be copied."""
        self._first_sums: dict[str, int] = {}
        self._first_values: dict[str, Any] = {}
        self._visit(machine)
        self.add(sorted(modules))
        _watchers.add(self)
        _listen_for_modules()

    def add(self, modules: Collection[str]) -> None:
        """Watch these modules too from now on."""
        for name in modules:
            if isinstance(module := sys.modules.get(name), ModuleType):
                self._visit(module)
        new = {name: getattr(*place) for name, place in self._places.items() if name not in self._first_values}
        self._first_sums |= {name: self._sum(name, self._resources) for name in new}
        self._first_values |= self._copies(new)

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
        is_watched = owner in self._machine.__mro__ if module == "abc" else self._is_own(module)
        if id(owner) in self._owners or not is_watched:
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

    def _sum(self, name: str, resources: dict[int, Any]) -> int:
        """Pickling is only a quick way to read all of a value. Nothing is unpickled."""
        content = io.BytesIO()
        with suppress(Exception):  # from a user's __repr__, for example
            _Reader(content, self._is_data, resources).dump(getattr(*self._places[name]))
        return zlib.crc32(content.getbuffer())


def monitoring_tool() -> int:
    """Claim an id of ``sys.monitoring``. Debuggers and profilers have the lowest ones."""
    tool = next(tool for tool in (4, 3, 2, 1, 0) if sys.monitoring.get_tool(tool) is None)
    sys.monitoring.use_tool_id(tool, __name__)
    return tool


@cache
def _listen_for_modules() -> None:
    """A module's first values must be read before the command that has imported it goes on."""

    loaded: defaultdict[int, list[str]] = defaultdict(list)

    def on_return(code: CodeType, *_: object) -> Any:
        if code.co_name != "<module>":
            return sys.monitoring.DISABLE
        thread = threading.get_ident()
        loaded[thread].append(sys._getframe(1).f_globals.get("__name__", ""))
        importing = [frame for frame in frames_of_command(thread) if frame.f_code.co_name == "<module>"]
        if len(importing) <= 1:  # until then, an importer may still fill its variables
            modules = loaded.pop(thread)
            for watcher in [watcher for watcher in _watchers if watcher.thread == thread]:
                watcher.add(modules)
        return None

    tool = monitoring_tool()
    sys.monitoring.register_callback(tool, sys.monitoring.events.PY_RETURN, on_return)
    sys.monitoring.set_events(tool, sys.monitoring.events.PY_RETURN)
    atexit.register(sys.monitoring.set_events, tool, sys.monitoring.events.NO_EVENTS)  # before the globals are cleared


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
