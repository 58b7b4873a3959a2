"""Attributes: the state of a machine, as its class's annotations declare it."""

import copy
import dataclasses
from collections.abc import Callable
from contextvars import ContextVar
from functools import cache, cached_property
from types import MemberDescriptorType
from typing import Any, ClassVar, get_origin

from paxos_impl.errors import SetupError
from paxos_impl.library.annotations import Annotation, hints_of
from paxos_impl.library.readers import Builder, StateBuilder

_MISSING = dataclasses.MISSING
_RESERVED = ("code_version", "former_names", "transient_attributes", "cluster_version")
state_builder: ContextVar[type[Builder] | None] = ContextVar("state_builder", default=StateBuilder)
"""How to read the snapshot that is being restored. It cannot be an argument, because users extend ``restore``."""
restored_values: ContextVar[dict[str, Any]] = ContextVar("restored_values")
"""If set, it collects what such an extension passes on."""


class Attributes:
    def __init__(self, machine: type) -> None:
        self._class = machine
        self._name = machine.__name__
        self._hints = hints_of(machine, self._name)
        self._not_state = {*_RESERVED, *getattr(machine, "transient_attributes", ())}
        self._names = [name for name, hint in self._hints.items() if ClassVar not in (hint, get_origin(hint))]

    @cached_property
    def annotations(self) -> dict[str, Annotation]:
        """Raises SetupError. A class with its own ``snapshot`` never asks, so it may use any type."""
        return {
            name: Annotation(self._hints[name], f"{self._name}.{name}")
            for name in self._names
            if name not in self._not_state
        }

    def set_defaults(self, machine: object) -> None:
        for name in self._names:
            default = self._new_default(name)
            if default is not _MISSING:
                setattr(machine, name, default)

    def check(self, machine: object) -> None:
        """Raise SetupError if a snapshot of this new machine would leave out or change an attribute."""
        for name in self._undeclared(machine):
            raise SetupError(
                f"{self._name}.{name} would not be saved, because it has no annotation in the class body. Add one; "
                "if it is not part of the state, list it in transient_attributes"
            )
        for name, annotation in self.annotations.items():
            if not hasattr(machine, name):
                raise SetupError(f"{annotation.name} has no value; give it a default, or set it in __init__")
            value = getattr(machine, name)
            try:
                restored = annotation.check_round_trip(value)
            except (ValueError, TypeError) as error:
                raise SetupError(f"the first value of {annotation.name} cannot be stored: {error}") from error
            if type(restored) is not type(value):
                raise SetupError(
                    f"{annotation.name} starts as {type(value).__name__}, but would be restored as "
                    f"{type(restored).__name__}; give it a value of that type"
                )

    def save(self, machine: object) -> dict[str, Any]:
        return {name: getattr(machine, name) for name in self.annotations}

    def restore(self, machine: object, snapshot: Any) -> None:
        """An attribute that the snapshot lacks gets its default. Raises ValueError rather than drop anything."""
        advice = "override restore to convert the old state"
        if not isinstance(snapshot, dict):
            raise ValueError(f"the stored state is a {type(snapshot).__name__}, not a set of attributes; {advice}")
        for name in snapshot:
            if name not in self.annotations:
                raise ValueError(f"the stored attribute {name!r} would be lost; add it to {self._name}, or {advice}")
        restored_values.get({}).update(snapshot)
        values = {name: self.annotations[name].convert(value, state_builder.get()) for name, value in snapshot.items()}
        for name in self.annotations:
            setattr(machine, name, values[name] if name in values else self.default_of(name))

    def default_of(self, name: str) -> Any:
        default = self._new_default(name)
        return getattr(self._class(), name) if default is _MISSING else default

    def _new_default(self, name: str) -> Any:
        default = getattr(self._class, name, _MISSING)
        if isinstance(default, dataclasses.Field):
            default = default.default if default.default_factory is _MISSING else default.default_factory()
        if default is _MISSING or isinstance(default, MemberDescriptorType):
            return _MISSING
        if type(default) is int and self._hints[name] is float:
            return float(default)
        if name in self._not_state and not isinstance(default, (dict, list, set)):
            return default  # a lock, for example, cannot be copied
        return copy.deepcopy(default)

    def _undeclared(self, machine: object) -> list[str]:
        """Attributes that look like state. A container in the class would even be shared by all instances."""
        public = [name for name in vars(machine) if not name.startswith("_")]
        members = {name: value for base in self._class.__mro__[::-1] for name, value in vars(base).items()}
        containers = [name for name, value in members.items() if isinstance(value, (dict, list, set))]
        shared = [name for name in containers if not name.startswith("__") and not name.isupper()]
        return [name for name in public + shared if name not in self._hints and name not in self._not_state]


attributes_of: Callable[[type], Attributes] = cache(Attributes)
