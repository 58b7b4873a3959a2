"""Stores a ``System`` object or class in a plan, so that other processes, other machines and later replays can load it.

A class at the top level of an imported file is stored as that file's text, as with ``--system FILE``. Anything else is
pickled by value: a class in a script, a notebook or a function, or an object with state of its own.
"""

import base64
import inspect
import pickle
import sys
from pathlib import Path
from typing import Any

lazy import cloudpickle

from harness.errors import UserError
from harness.record.redaction.arguments import concealed_arguments
from harness.record.redaction.masking import reveal
from harness.systems.loading.secret_pickle import dumps_without_secrets, loads_with_secrets
from harness.systems.own_code.calls import UserCodeError, call
from harness.systems.own_code.modules import keep_importable
from harness.systems.system import System
from nemesis.plan import SystemUsed

_STANDARD_STATE = {"arguments", "chosen"}


def stored(system: System | type[System]) -> SystemUsed:
    """Return the description of the system that a plan stores. Raises UserError if the system cannot be stored."""
    instance = _instance(system)
    kind = type(instance)
    arguments = concealed_arguments(getattr(instance, "arguments", ()))
    settings = dict(instance.chosen)
    module = sys.modules.get(kind.__module__)
    file = Path(getattr(module, "__file__", None) or "")
    plain = vars(instance).keys() <= _STANDARD_STATE and kind.__init__ is System.__init__
    if plain and _is_loadable(kind, file):
        return SystemUsed(f"{file}:{kind.__name__}", arguments, file.read_text("utf-8-sig"), settings=settings)
    return SystemUsed(kind.name or kind.__name__, arguments, settings=settings, pickled=to_pickle(instance))


def _instance(system: System | type[System]) -> System:
    if isinstance(system, System):
        return system
    try:
        return system()
    except TypeError as error:
        raise UserError(f"{system.__name__}() fails: {error}; pass an object instead of the class") from error


def _is_loadable(kind: type[System], file: Path) -> bool:
    """Whether the class can be loaded by running its file.

    A script would start its tests; a package module may fail.
    """
    module = inspect.getmodule(kind)
    is_test = file.name.startswith(("test_", "conftest"))
    if module is None or module.__name__ == "__main__" or module.__package__ or is_test:
        return False
    return file.suffix == ".py" and file.is_file() and getattr(module, kind.__name__, None) is kind


def to_pickle(value: Any) -> str:
    """Pickle an object, class or function with the code of its module, and without secrets. Raises UserError."""
    owner: Any = value if inspect.isclass(value) or inspect.isfunction(value) else type(value)
    module = inspect.getmodule(owner)
    by_value = module is not None and module.__name__ != "__main__" and not module.__name__.startswith("harness.")
    try:
        if by_value:
            cloudpickle.register_pickle_by_value(module)
        paths = [str(Path(path).resolve()) for path in sys.path]
        return base64.b64encode(
            pickle.dumps((sys.version_info[:2], paths, dumps_without_secrets(value, owner)))
        ).decode()
    except (pickle.PicklingError, TypeError, ValueError, ImportError) as error:
        raise UserError(
            f"{owner.__name__} cannot be sent to other processes: {error}; create connections, locks and files in a "
            "method such as connect(), not in the object or in globals that it uses"
        ) from error
    finally:
        if by_value:
            cloudpickle.unregister_pickle_by_value(module)


def from_pickle(pickled: str) -> Any:
    """Load what ``to_pickle`` has returned. This executes code, which may raise anything."""
    version, paths, data = pickle.loads(base64.b64decode(pickled))
    if version != sys.version_info[:2]:
        raise ValueError(f"it was stored by Python {version[0]}.{version[1]}")
    sys.path += [path for path in paths if path not in sys.path]  # for the modules that it imports
    return loads_with_secrets(data)


def unpickled(used: SystemUsed) -> System:
    """Load the pickled system of a plan. Raises UserError if it cannot be loaded in this process."""
    if used.directory:  # a bundle has the modules that it imports there
        keep_importable(Path(used.directory))
    try:
        system: System = call(from_pickle, used.pickled, limit_s=None)
    except UserCodeError as error:
        if isinstance(error.raised, UserError):
            raise error.raised from None
        raise UserError(
            f"the system {used.name} in this plan cannot be loaded: {error.detail}; name its file with --system"
        ) from error
    system.arguments = tuple(map(reveal, used.arguments))
    return system
