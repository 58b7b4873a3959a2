"""Loads the state machine that the command line names."""

import importlib
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

from paxos_impl.errors import SetupError
from paxos_impl.library.failures import is_from_signal
from paxos_impl.source_modules import run_as_module
from paxos_impl.state_machine import StateMachine


def load_machine(name: str) -> Callable[[], StateMachine]:
    """Raises SetupError."""
    source, _, class_name = name.rpartition(":")
    if not source or not class_name.isidentifier():
        raise SetupError(f"{name!r} does not name a state machine; write FILE.py:CLASS or MODULE:CLASS")
    try:
        module = _import_file(Path(source).absolute()) if source.endswith(".py") else importlib.import_module(source)
    except (Exception, SystemExit) as error:
        if is_from_signal(error):
            raise
        raise SetupError(f"cannot load {source}: {type(error).__name__}: {error}") from error
    machine = getattr(module, class_name, None)
    if not callable(machine):
        raise SetupError(f"{source} has no class {class_name}")
    return machine  # type: ignore[no-any-return]


def _import_file(path: Path) -> ModuleType:
    """Import the file under its own name, so that annotations resolve and its neighbours get the same classes."""
    name = path.stem
    while name in sys.modules:  # such as queue.py, which must not replace the module that the library uses
        name += "_"
    source = path.read_bytes()
    sys.path.insert(0, str(path.parent))  # for good, because a method may import a neighbour later
    return run_as_module(name, source, str(path), __file__=str(path))
