"""Keeps the Python names of earlier releases working, so that no other file needs an alias or a re-export.

``old_modules.py``, ``old_names.py`` and ``old_members.py`` list them, and an import hook applies these tables:

* An old module name refers to the current module itself, not a copy, so patching either affects both.
  ``python -m`` works too.
* An old name in a module is imported on first use. Patching an old constant patches the current one.
* An old class member forwards to the new one, and a subclass that overrides the old method overrides the new one. This
  includes members that have moved into a component of the object, as in ``Proposer`` and ``Learner``.

The other files here hold code that only old callers need. Nothing imports them until such a caller does.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from types import CodeType, ModuleType

from harness._compat.old_members import MEMBERS
from harness._compat.old_modules import MODULES, SPLIT
from harness._compat.old_names import NAMES, PLANTED_BUGS

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

_packages: dict[str, ModuleType] = {}
"""The top-level packages that have called ``install``."""
_patched: dict[tuple[ModuleType, str], list[tuple[ModuleType, str, object]]] = {}
"""(module, old constant) -> (current module, current name, previous value) for each assignment."""


def install(package: str) -> None:
    """Apply the tables to this top-level package. Another project's package of the same name is left alone."""
    if not _packages:
        # Insert it first: the path finder would load a second copy of a module whose whole package has moved.
        sys.meta_path.insert(0, _Finder())
    _packages[package] = sys.modules[package]


class _Finder:
    """The import hook. It chooses one of the two loaders below, and ignores modules that no table mentions."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package = name.partition(".")[0]
        if package not in _packages or _packages[package] is not sys.modules.get(package):
            return None
        loader: Any
        if new := _new_path(name):
            spec = find_spec(new)
            if spec is None:
                return None
            loader = _AliasLoader(spec)
            return ModuleSpec(name, loader, origin=spec.origin, is_package=bool(spec.submodule_search_locations))
        if not any(name in table for table in (NAMES, PLANTED_BUGS, MEMBERS, SPLIT)):
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is not None:
            spec.loader = _OldNamesLoader(spec.loader)  # type: ignore[assignment]
        return spec


def _new_path(old: str) -> str | None:
    """The current name of a module that has moved, alone or with its package. None if it has not moved."""
    if old in MODULES:
        return MODULES[old]
    package, _, name = old.rpartition(".")
    new_package = _new_path(package) if package else None
    return None if new_package is None else f"{new_package}.{name}"


class _AliasLoader:
    """Registers the current module under its old name as well."""

    def __init__(self, current: Any) -> None:
        self._current = current

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._current.name)

    def get_code(self, name: str) -> CodeType | None:
        """Lets ``python -m`` run the module under its old name."""
        code: CodeType | None = self._current.loader.get_code(self._current.name)
        return code


class _OldNamesLoader:
    """Loads a module as usual, then adds its old names and members."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_loader"), name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        _add_old_names(module)
        for owner, members in MEMBERS.get(module.__name__, {}).items():
            for old, new in members.items():
                add_old_member(getattr(module, owner), old, new)


def _resolve(target: str, default_module: str = "") -> Any:
    """Look up ``module:name``, or ``name`` in the default module."""
    module, _, name = target.rpartition(":")
    return getattr(import_module(module or default_module), name)


def _add_old_names(module: ModuleType) -> None:
    """Give the module a ``__getattr__`` and a ``__dir__`` (PEP 562) that know its old names."""
    here = module.__name__
    names = NAMES.get(here, {})
    planted_bugs = PLANTED_BUGS.get(here, {})

    def find(name: str) -> Any:
        if name in names:
            return _resolve(names[name], here)
        if name in planted_bugs:
            return _resolve("harness._compat.paxos_roles:bundled_bug")(planted_bugs[name])
        if name == "__all__" and (names or planted_bugs):  # for `from module import *`
            return [attribute for attribute in dir(module) if not attribute.startswith("_")]
        if here in SPLIT and not name.startswith("__") and not find_spec(f"{here}.{name}"):
            return _resolve(name, SPLIT[here])
        raise AttributeError(f"module {here!r} has no attribute {name!r}")

    def all_names() -> list[str]:
        return sorted({*vars(module), *names, *planted_bugs})

    module.__dict__["__getattr__"] = find
    module.__dict__["__dir__"] = all_names
    if any(name.isupper() for name in names):
        module.__class__ = _ModuleWithOldConstants


class _ModuleWithOldConstants(ModuleType):
    """Assigning to an old constant sets the current one. Deleting it, as patching tools do at the end, undoes that."""

    def __setattr__(self, name: str, value: object) -> None:
        module: ModuleType = self
        new = name
        # A constant may have moved several times, so follow the table to its end.
        while new.isupper() and (target := NAMES.get(module.__name__, {}).get(new)):
            path, _, new = target.rpartition(":")
            module = import_module(path or module.__name__)
        if (module, new) != (self, name):
            _patched.setdefault((self, name), []).append((module, new, getattr(module, new)))
        ModuleType.__setattr__(module, new, value)

    def __delattr__(self, name: str) -> None:
        if patches := _patched.get((self, name)):
            module, current_name, previous_value = patches.pop()
            setattr(module, current_name, previous_value)
        else:
            super().__delattr__(name)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle by name, as cloudpickle does for a plain module."""
        return import_module, (self.__name__,)


def add_old_member(owner: type[Any], old: str, new: str) -> None:
    """Make ``owner.old`` mean ``new``: another member, ``field.member``, or a function given as ``module:name``."""
    if ":" in new:
        setattr(owner, old, _OldMethod(new))
    elif "." in new:
        is_first_moved_member = not any(isinstance(member, MovedMember) for member in vars(owner).values())
        if is_first_moved_member:
            _on_subclass(owner, lambda subclass: _forward_overrides_to_parts(owner, subclass))
        setattr(owner, old, MovedMember(*new.split(".")))
    else:
        setattr(owner, old, _RenamedMember(old, new))
        _on_subclass(owner, lambda subclass: _forward_override(owner, subclass, old, new))


def _on_subclass(owner: type[Any], adapt: Callable[[type[Any]], None]) -> None:
    """Call ``adapt`` on each future subclass of ``owner``, after the hooks that it already has."""
    previous = vars(owner).get("__init_subclass__")

    def init_subclass(subclass: type[Any], /, **options: Any) -> None:
        if previous:
            previous.__get__(None, subclass)(**options)
        else:
            super(owner, subclass).__init_subclass__(**options)
        adapt(subclass)

    owner.__init_subclass__ = classmethod(init_subclass)  # type: ignore[assignment]


def _forward_override(owner: type, subclass: type, old: str, new: str) -> None:
    """If the subclass overrides a member only under its old name, make the new name lead to that override."""
    nearest = next(base for base in subclass.__mro__ if old in vars(base) or new in vars(base))
    if nearest is not owner and new not in vars(nearest):
        setattr(subclass, new, _Override(nearest, old))


def _forward_overrides_to_parts(owner: type, subclass: type[Any]) -> None:
    """If the subclass overrides moved members, make it build components that call them; see ``paxos_roles.py``."""
    if overridden_old_members(owner, subclass):
        subclass.make = _OldMethod("harness._compat.paxos_roles:make")


def overridden_old_members(owner: type, subclass: type) -> dict[str, object]:
    """Name -> forwarding descriptor, for the old members that ``subclass`` overrides.

    These are the members that have moved out of ``owner``.
    """
    derived_classes = subclass.__mro__[: subclass.__mro__.index(owner)]
    names = (name for derived in derived_classes for name in vars(derived))
    return {name: vars(owner)[name] for name in names if isinstance(vars(owner).get(name), MovedMember | _OldMethod)}


class MovedMember:
    """Forwards an old member to the attribute ``name`` of the component that is stored in ``field``."""

    def __init__(self, field: str, name: str) -> None:
        self.field = field
        self.name = name

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return _resolve("harness._compat.paxos_roles:unbound")(self)
        part = getattr(instance, self.field)
        # `super().old()` in an override must reach the part's own method, not the hook that calls the override.
        is_hooked = self.name in getattr(part, "hooked_methods", ())
        return getattr(super(type(part), part) if is_hooked else part, self.name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(getattr(instance, self.field), self.name, value)


class _OldMethod:
    """A method or property that is given as ``module:name``, and imported when it is first used."""

    def __init__(self, function: str) -> None:
        self._function = function

    def __get__(self, instance: object, owner: type) -> Any:
        return _resolve(self._function).__get__(instance, owner)


class _Override:
    """Looks the override up on each use, so that patching it still has an effect."""

    def __init__(self, owner: type, old: str) -> None:
        self._owner = owner
        self._old = old

    def __get__(self, instance: object, owner: type) -> Any:
        member = vars(self._owner)[self._old]
        return member.__get__(instance, owner) if hasattr(member, "__get__") else member


class _RenamedMember:
    """Forwards a member's old name to its new name on the same object."""

    def __init__(self, old: str, new: str) -> None:
        self._old = old
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return getattr(owner, self._new, self)
        # `super().old()` in an override must not come back to that override under its new name.
        overriding = [base for base in owner.__mro__ if vars(base).get(self._old, self) is not self]
        return getattr(super(overriding[-1], instance) if overriding else instance, self._new)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._new, value)


class FunctionAndModule:
    """A public function, such as ``harness.run``, whose name used to be a module.
    Attribute access goes to that module."""

    def __init__(self, function: Callable[..., Any], module: str) -> None:
        copied = {name: getattr(function, name) for name in ("__name__", "__qualname__", "__doc__", "__module__")}
        vars(self).update(copied, __wrapped__=function, _module=module)

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self.__wrapped__(*arguments, **options)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return _resolve(name, self._module)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(import_module(self._module), name, value)
