"""Where a loaded module comes from: from Python or the library, from an installed package, or from the user."""

import os
import site
import sys
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

from paxos_impl.library.safety.shapes import Shape, shape_of

_LIBRARY = tuple(f"{Path(__file__).parents[3] / name}/" for name in ("paxos_impl", "harness", "nemesis", "reports"))


def is_standard(module: str) -> bool:
    """Whether it comes with Python or with the library."""
    return module.partition(".")[0] in sys.stdlib_module_names or file_of(module).startswith(_LIBRARY)


def is_own(module: str, home: str) -> bool:
    """Whether it is in the package of the module ``home``, or outside the directories of installed packages."""
    package, _, _ = str(module).partition(".")
    file = file_of(module)
    if package in (home.partition(".")[0], "abc"):  # ``type(…)`` names abc as the module of a StateMachine
        return not file.startswith(_LIBRARY)
    return not is_standard(str(module)) and not file.startswith(_installed_directories(file_of(home)))


def is_data(kind: Any, home: str) -> bool:
    """The objects of other packages, such as loggers and metrics, are not."""
    if shape_of(kind) is Shape.OBJECT:
        return kind.__module__ in sys.stdlib_module_names or is_own(kind.__module__, home)
    return shape_of(kind) is not Shape.OPAQUE


def variables_of(module: str) -> dict[str, Any]:
    """Unlike ``vars``, this does not make a lazy loader execute the module."""
    found = sys.modules.get(module)
    return object.__getattribute__(found, "__dict__") if issubclass(type(found), ModuleType) else {}


def file_of(module: str) -> str:
    return variables_of(module).get("__file__") or ""


@cache
def _installed_directories(own_file: str) -> tuple[str, ...]:
    """Python's own, and the others on its path in which an installer has left its records."""
    paths = [Path(path).absolute() for path in sys.path]
    others = [path for path in paths if os.access(path, os.R_OK) and any(path.glob("*.dist-info"))]
    foreign = [path for path in others if path not in Path(own_file).parents]
    return tuple(f"{path}/" for path in (*site.getsitepackages(), *foreign))
