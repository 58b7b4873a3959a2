"""Carries what ``setup`` stores on a system to the copies of that system in other processes."""

import pickle
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from harness.systems.system import System


class StateWatcher:
    """Detects which attributes ``setup`` changes on a system. Create the watcher before ``setup`` is called."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._before = {key: (value, _pickled(value)) for key, value in _attributes(system)}

    def changes(self) -> bytes:
        """The attributes that were set or modified, for ``restore``. Empty if there are none."""
        changed = {}
        for key, value in _attributes(self._system):
            old, old_data = self._before.get(key, (None, b""))
            data = _pickled(value)
            if data and data != old_data:
                changed[key] = data
            elif not data and value is not old:
                print(
                    f"setup() stored {key[1]}, which cannot be pickled; other processes do not get it", file=sys.stderr
                )
        return pickle.dumps(changed) if changed else b""


def restore(system: System, changes: bytes, *, classes: bool) -> None:
    """Apply ``changes``, with ``classes`` also to the classes.
    Pass False if the process outlives the run, or state leaks."""
    for (index, name), data in (pickle.loads(changes) if changes else {}).items():
        setattr(_owners(system)[index if classes else 0], name, pickle.loads(data))


def _attributes(system: System) -> Iterator[tuple[tuple[int, str], Any]]:
    """Yield the data attributes of the object and of its own classes, keyed by their owner's index and their name."""
    for index, owner in reversed(list(enumerate(_owners(system)))):
        for name, value in list(vars(owner).items()):
            if not name.startswith("__") and not hasattr(value, "__get__"):
                yield (index, name), value


def _owners(system: System) -> list[object]:
    return [system, *(class_ for class_ in type(system).__mro__ if class_ not in System.__mro__)]


def _pickled(value: object) -> bytes:
    with suppress(Exception):
        return pickle.dumps(value)
    with suppress(Exception):
        import cloudpickle

        return bytes(cloudpickle.dumps(value))
    return b""
