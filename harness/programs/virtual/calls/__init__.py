"""System calls. ``table.py`` classifies them, and each family has a module of handlers.

The handlers share ``descriptor_lookup.py``, ``paths.py``, and the replacements for /proc and /sys in ``host_facts.py``.
"""

import pkgutil
from importlib import import_module

from harness.programs.virtual.calls.refusal import refuse
from harness.programs.virtual.calls.table import ABSENT, CONDITIONS, HANDLERS, PASSED
from harness.programs.virtual.kernel import seccomp

for _family in pkgutil.iter_modules(__path__):
    import_module(f"{__name__}.{_family.name}")  # registers its handlers
FILTER: bytes = seccomp.build_filter(PASSED, ABSENT, CONDITIONS)

__all__ = ["ABSENT", "FILTER", "HANDLERS", "PASSED", "refuse"]
