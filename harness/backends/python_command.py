"""Start Python subprocesses that import the same code as this process, whatever the current directory contains."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
"""The directory that contains this project's packages."""


def python(module: str) -> list[str]:
    """Return the command that runs ``module`` with this process's ``sys.path``.

    With plain ``python -m``, a ``harness`` folder in the current directory would shadow this package, and setting
    PYTHONPATH would affect the programs under test.
    """
    paths = [path for path in sys.path if path]
    if not any(os.path.realpath(path) == str(ROOT) for path in paths):
        paths.append(str(ROOT))  # an editable install finds the packages only after all of sys.path
    code = (
        f"import runpy, sys; sys.path[:] = {paths!r}; runpy.run_module({module!r}, run_name='__main__', alter_sys=True)"
    )
    return [sys.executable, "-P", "-c", code]
