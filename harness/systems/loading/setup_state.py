"""Carries what ``setup`` stores on a system to the copies of that system in other processes."""

import pickle
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

lazy import cloudpickle

from harness.systems.system import System

_Key = tuple[int, str]
"""An attribute: the index of its owner in ``_owners``, and its name."""


class _Change(NamedTuple):
    owner_index: int
    name: str
    pickled: bytes
    is_shadowed: bool
    """Whether the object or a subclass has an attribute of the same name, which hides this one."""


class StateWatcher:
    """Detects which attributes ``setup`` changes on a system. Create the watcher before ``setup`` is called."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._before = {key: (value, _pickled(value)) for key, value in _attributes(system)}

    def changes(self) -> bytes:
        """The attributes that were set or modified, for ``restore``. Empty if there are none."""
        owners = _owners(self._system)
        changed = []
        for key, value in _attributes(self._system):
            index, name = key
            old, old_data = self._before.get(key, (None, b""))
            data = _pickled(value)
            if data and data != old_data:
                is_shadowed = any(name in vars(nearer) for nearer in owners[:index])
                changed.append(_Change(index, name, data, is_shadowed))
            elif not data and value is not old:
                print(f"setup() stored {name}, which cannot be pickled; other processes do not get it", file=sys.stderr)
        return pickle.dumps(changed) if changed else b""


def restore(system: System, changes: bytes, *, classes: bool) -> None:
    """Apply the result of ``StateWatcher.changes``.

    Without ``classes``, class attributes are set on the object instead, so that they cannot leak into later runs of
    this process.
    """
    if not changes:
        return
    for change in pickle.loads(changes):
        if classes:
            setattr(_owners(system)[change.owner_index], change.name, pickle.loads(change.pickled))
        elif not change.is_shadowed:
            setattr(system, change.name, pickle.loads(change.pickled))


def _attributes(system: System) -> Iterator[tuple[_Key, Any]]:
    """Yield the data attributes, base classes first."""
    for index, owner in reversed(list(enumerate(_owners(system)))):
        for name, value in list(vars(owner).items()):
            if not name.startswith("__") and not hasattr(value, "__get__"):
                yield (index, name), value


def _owners(system: System) -> list[object]:
    """The object, followed by the user's classes of it."""
    return [system, *(class_ for class_ in type(system).__mro__ if class_ not in System.__mro__)]


def _pickled(value: object) -> bytes:
    """Empty if the value cannot be pickled."""
    with suppress(Exception):
        return pickle.dumps(value)
    with suppress(Exception):
        return bytes(cloudpickle.dumps(value))
    return b""
