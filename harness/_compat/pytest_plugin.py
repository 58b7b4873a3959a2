"""The plugin under its released name, for ``-p harness.pytest_plugin``. pytest needs its hooks as real attributes."""

import sys
from importlib.util import find_spec
from pathlib import Path

if find_spec("pytest_torture") is None:  # an editable installation of version 0.1.0 does not know that module
    sys.path.append(str(Path(__file__).parents[2]))

from pytest_torture import pytest_addoption, pytest_configure, torture  # noqa: F401
