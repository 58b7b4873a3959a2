"""Carries what ``setup`` stores on a system to the copies of that system in other processes."""

import pickle
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from harness.systems.system import System

_Key = tuple[int, str]
"""An attribute: the index of its owner in ``_owners``, and its name."""


class StateWatcher:
    """Detects which attributes ``setup`` changes on a system. Create the watcher before ``setup`` is called."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._before = {key: (value, _pickled(value)) for key, value in _attributes(system)}

    def changes(self) -> bytes:
        """The attributes that were set or modified, for ``restore``. Empty if there are none."""
        changed = {}
        for key, value in _attributes(self._system):
            _, name = key
            old, old_data = self._before.get(key, (None, b""))
            data = _pickled(value)
            if data and data != old_data:
                changed[key] = data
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
    for (index, name), data in pickle.loads(changes).items():
        owner = _owners(system)[index] if classes else system
        setattr(owner, name, pickle.loads(data))


def _attributes(system: System) -> Iterator[tuple[_Key, Any]]:
    """Yield the data attributes, base classes first, so that those which override them are restored last."""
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
        import cloudpickle

        return bytes(cloudpickle.dumps(value))
    return b""
