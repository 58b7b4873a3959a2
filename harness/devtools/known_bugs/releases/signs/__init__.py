"""Tells apart bugs that break the same rule, by the traces that only one of them leaves in a run.

Each program has a module here. A bug's ``sign`` names a function in it, which gets a violation and the run's directory.
A sign may only read what any run stores, so that it scores every version of the harness alike.
"""

from collections.abc import Callable
from importlib import import_module
from pathlib import Path

from harness.record.results import Violation

Sign = Callable[[Violation, Path], bool]


def find_sign(name: str) -> Sign:
    """``name`` has the form PROGRAM.FUNCTION."""
    program, _, function = name.partition(".")
    sign: Sign = getattr(import_module(f"{__name__}.{program}"), function)
    return sign
