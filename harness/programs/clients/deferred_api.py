"""Keeps ``from harness import *`` in a system file from loading the whole harness in each client process.

Functions such as ``harness.run`` need hundreds of modules. In virtual time, every system call of these imports is traced.
"""

from types import LazyImportType
from typing import Any

import harness

FUNCTIONS = ("add_known", "bundle", "check", "explain", "load", "replay", "retest", "run", "shrink", "simulate")


class _Deferred:
    def __init__(self, name: str, lazy_import: LazyImportType) -> None:
        self.__name__ = name
        self._lazy_import = lazy_import

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self._lazy_import.resolve()(*arguments, **options)


def defer_api_functions() -> None:
    """From now on, this process imports each of them at its first call."""
    names = vars(harness)
    for name in FUNCTIONS:
        if isinstance(names[name], LazyImportType):
            names[name] = _Deferred(name, names[name])
