"""Keeps ``from harness import *`` in a system file from loading the whole harness in each client process.

Functions such as ``harness.run`` need hundreds of modules. In virtual time, every system call of these imports is traced.
"""

from importlib import import_module
from typing import Any

import harness


class _Deferred:
    def __init__(self, module: str, name: str) -> None:
        self._module = module
        self.__name__ = name

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return getattr(import_module(self._module), self.__name__)(*arguments, **options)


def defer_api_functions() -> None:
    """From now on, this process imports each of them at its first call."""
    for module, names in harness._EXPORTS.items():
        if module.startswith("harness.api."):
            for function in filter(str.islower, names):
                vars(harness).setdefault(function, _Deferred(module, function))
