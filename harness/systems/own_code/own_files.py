"""Loads a class from a user's file, given as ``FILE.py:Class``.

``FILE.py`` alone is enough if the file defines only one suitable class.
"""

import difflib
import hashlib
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import decode_source
from pathlib import Path
from types import ModuleType
from typing import Any, overload

import harness
from harness.errors import UserError
from harness.host.trust import admit_file
from harness.systems.own_code.calls import UserCodeError, as_raised
from harness.systems.own_code.modules import keep_importable, run_as_module
from harness.systems.own_code.places import line_of


def is_own_file(name: str) -> bool:
    """Whether a name on the command line refers to a file rather than to something built in."""
    return ".py:" in name or name.endswith(".py")


def file_of(name: str) -> Path:
    """The file of ``FILE.py`` or ``FILE.py:Class``."""
    return Path(name.partition(".py:")[0].removesuffix(".py") + ".py")


def name_of(class_: type, directory: str = "") -> str:
    """``FILE.py:Class``, by which other processes can load the class. Raises UserError.

    The path is relative if the file is below ``directory``.
    """
    file = Path(getattr(sys.modules.get(class_.__module__), "__file__", None) or "").absolute()
    if not file.is_file() or class_.__qualname__ != class_.__name__:
        raise UserError(f"other processes cannot load {class_.__qualname__}; define it at the top level of a file")
    if class_.__module__ == "__main__" and b"__main__" not in file.read_bytes():
        advice = 'put the code that starts the test under `if __name__ == "__main__":`'
        raise UserError(f"{file}: other processes import this file to load {class_.__name__}; {advice}")
    if directory and file.is_relative_to(directory):
        file = file.relative_to(directory)
    return f"{file}:{class_.__name__}"


@overload
def load_class[Base](name: str, base: type[Base], what: str) -> type[Base]: ...
@overload
def load_class(name: str, base: tuple[type, ...], what: str) -> type: ...
def load_class(name: str, base: type | tuple[type, ...], what: str) -> type:
    """Load a subclass of ``base``, or of one of several. Raises UserError.

    ``what`` describes the class in error messages, as in "a model".
    """
    path = file_of(name)
    _, _, wanted = name.partition(".py:")
    module = _load(path)
    bases = " or ".join(map(_public_name, base if isinstance(base, tuple) else (base,)))
    suitable = {
        key: value
        for key, value in vars(module).items()
        if isinstance(value, type) and issubclass(value, base) and value.__module__ == module.__name__
    }
    if wanted:
        if wanted in suitable:
            return suitable[wanted]
        if not isinstance(vars(module).get(wanted), type):
            close = difflib.get_close_matches(wanted, suitable, n=1)
            hint = f"did you mean {close[0]}?" if close else f"there are {', '.join(suitable) or 'none of that kind'}"
            raise UserError(f"{path} has no class {wanted!r}; {hint}")
        raise UserError(f"{path}: {wanted} is not {what}: derive it from {bases}")
    if len(suitable) == 1:
        return next(iter(suitable.values()))
    if suitable:
        choices = ", ".join(f"{path}:{class_name}" for class_name in suitable)
        raise UserError(f"{path} defines several suitable classes; choose one: {choices}")
    raise UserError(f"{path} has no class that is {what}: derive one from {bases}")


def named_class(name: str) -> Any:
    """What ``FILE.py:Class`` names, whatever its bases. None if that is nothing. Raises UserError."""
    _, _, wanted = name.partition(".py:")
    return getattr(_load(file_of(name)), wanted, None)


def _public_name(class_: type) -> str:
    module = "harness" if class_.__name__ in harness.__all__ else class_.__module__
    return f"{module}.{class_.__name__}"


def _load(path: Path) -> ModuleType:
    """Import the file. The module is cached until the file's contents change."""
    try:
        text = path.read_bytes()
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}; expected FILE.py or FILE.py:Class") from error
    admit_file(path)
    keep_importable(path.resolve().parent)
    digest = hashlib.sha256(str(path.resolve()).encode() + text).hexdigest()
    name = f"_own_{path.stem}_{digest[:16]}"
    if name in sys.modules:
        return sys.modules[name]
    try:
        return run_as_module(name, decode_source(text), str(path), __file__=str(path.resolve()))
    except (UserCodeError, SyntaxError, UnicodeDecodeError) as error:
        raise not_loadable(str(path), error) from error


def not_loadable(file: str, error: Exception) -> UserError:
    """The error to raise for one that arose while the user's file was loaded."""
    raised = as_raised(error)
    return UserError(f"{file}{line_of(raised, file)} cannot be loaded: {type(raised).__name__}: {raised}")


@contextmanager
def errors_of(name: str) -> Iterator[None]:
    """Convert an exception raised in the user's file ``name`` to a UserError that gives the line."""
    path = file_of(name)
    try:
        yield
    except UserError:
        raise
    except Exception as error:
        line = line_of(error, str(path)) if is_own_file(name) else ""
        if not line:
            raise
        raise UserError(f"{path}{line}: {type(error).__name__}: {error}") from error
