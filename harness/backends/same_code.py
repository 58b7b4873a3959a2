"""Start Python subprocesses that import the same code as this process, whatever the current directory contains."""

from __future__ import annotations

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
"""The directory that contains this project's packages."""


def python(module: str) -> list[str]:
    """The command that runs ``module`` as a program and finds modules where this process does. (With ``python -m`` alone, a
    folder ``harness`` in the current directory would come first. PYTHONPATH would reach the programs under test, too.)"""
    places = [place for place in sys.path if place]
    if not any(os.path.realpath(place) == str(ROOT) for place in places):
        places.insert(0, str(ROOT))
    begin = f"import runpy, sys; sys.path[:] = {places!r}; runpy.run_module({module!r}, run_name='__main__', alter_sys=True)"
    return [sys.executable, "-P", "-c", begin]
