"""The plugin under its old name, for ``-p harness.pytest_plugin``.

The hooks are imported eagerly, so pytest finds them.
"""

import sys
from importlib.util import find_spec
from pathlib import Path

if find_spec("pytest_torture") is None:  # an editable install of version 0.1.0 cannot find that module
    sys.path.append(str(Path(__file__).parents[2]))

from pytest_torture import pytest_addoption, pytest_configure, torture  # noqa: F401
