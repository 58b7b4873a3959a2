"""The import hook's old interface, kept for compatibility with earlier releases."""

from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any

from harness._compat.old_modules import MODULES

MOVED = MODULES


def keep_old_paths() -> None:
    """Does nothing: importing a package now installs the hook."""


def names_of(module: str) -> Callable[[str], Any]:
    """A module ``__getattr__`` that forwards to ``module``."""
    return partial(getattr, import_module(module))
