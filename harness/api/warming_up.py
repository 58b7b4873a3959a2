"""Does once, before a search forks its workers, what each of them would otherwise do for itself.

The backend's launcher starts first, so that the rest of this work fills the wait for it.
"""

import sys
from importlib import import_module

from harness.backends.registry import entry_named, warm_up_backend
from harness.failures.reproducing.pinning.own_code import own_files
from harness.programs.virtual.fingerprint import file_hashes
from harness.record.store import environment
from harness.system_kind import kind_for
from nemesis.plan import Plan


def warm_up(plan: Plan, backend: str) -> None:
    if entry_named(backend).own_loop:
        return
    warm_up_backend(plan, backend)
    kind_for(plan).procedure()
    environment()
    file_hashes([sys.executable, *own_files()])
    import_module("harness.campaigns.campaign")
