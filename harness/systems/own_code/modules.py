"""Runs the text of a user's file as a module, and keeps the modules beside that file importable.

The text is compiled each time. Cached bytecode would hide an edit that keeps the file's size and second, and a plan's
copy of a file has none.
"""

import linecache
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import LazyImportType, ModuleType
from typing import Any

from harness.systems.own_code.calls import UserCodeError, call


def run_as_module(name: str, text: str, filename: str, **attributes: str) -> ModuleType:
    """Raises UserCodeError, and then leaves no module behind.

    Tracebacks name ``filename``. The module has the ``attributes``, such as ``__file__``, before its first line runs.
    """
    module = module_from_spec(ModuleSpec(name, SourceFileLoader(name, filename), origin=filename))
    vars(module).update(attributes)
    # Tracebacks must quote this text, and not what is in the file today.
    linecache.cache[filename] = (len(text), None, text.splitlines(keepends=True), filename)
    sys.modules[name] = module  # where pickle, inspect and annotations look for its classes
    try:
        call(lambda: exec(compile(text, filename, "exec"), vars(module)), limit_s=None)
    except BaseException:
        del sys.modules[name]
        raise
    return module


def resolved(value: Any) -> Any:
    """What a lazy import stands for, or None if it fails, which a run reports. Any other value is returned as it is."""
    if not isinstance(value, LazyImportType):
        return value
    with suppress(UserCodeError):
        return call(LazyImportType.resolve, value, limit_s=None)
    return None


class _FolderFinder:
    """Finds what no other finder has found, in the folders of the user's files.

    The folders stay out of ``sys.path``, which child processes and pickles inherit.
    """

    def __init__(self) -> None:
        self.folders: list[str] = []

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        is_top_level = path is None
        return PathFinder.find_spec(name, self.folders) if is_top_level else None


_FINDER = _FolderFinder()


def keep_importable(folder: Path) -> None:
    """Let imports that run later, lazily or inside a function, find the modules in this folder.

    It comes after the installed packages, so that a system file ``redis.py`` can import ``redis``, and before the
    folders of files that were used earlier.
    """
    newest = str(folder if str(folder) in _FINDER.folders else folder.resolve())
    _FINDER.folders = [newest, *(other for other in _FINDER.folders if other != newest)]
    if _FINDER not in sys.meta_path:
        sys.meta_path.append(_FINDER)


@contextmanager
def importing_first_from(folder: Path) -> Iterator[None]:
    """In the block, search the folder before the installed packages, as Python does for a script."""
    entry = str(folder.resolve())
    before = sys.path.count(entry)
    sys.path.insert(0, entry)
    try:
        yield
    finally:
        if sys.path.count(entry) > before:
            sys.path.remove(entry)
