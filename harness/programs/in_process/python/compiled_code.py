"""Compiles each source once for all runs, and keeps a copy of the code for each node.

CPython specializes code for the classes and modules that it meets, and each process has its own.
"""

import marshal
import warnings
from collections.abc import Callable
from functools import partial
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any

from harness.backends.python_command import ROOT
from harness.backends.restored_files import as_restored
from harness.programs.in_process.core.interpreter import HOST, Active
from harness.programs.in_process.core.threads import STANDARD_LIBRARY

MAX_PREPARED = 2000
_OWN_PACKAGES = tuple(f"{ROOT}/{name}/" for name in ("harness", "nemesis", "paxos_impl"))


class CompiledCode:
    def __init__(self) -> None:
        self._marshalled: dict[tuple[str, object], bytes] = {}
        self._copies: dict[tuple[str, object, str], CodeType] = {}
        self._sources: dict[str, bytes] = {}
        """A run reads each file once. The launcher keeps none, because they may change between two runs."""
        self.on_copied: Callable[[str, str], None] = lambda path, place: None

    def prepare(self, path: str, place: str) -> None:
        """In the launcher, so that later runs find the copy ready. No interpreter may be active."""
        HOST.place = place if len(self._copies) < MAX_PREPARED else ""
        try:
            self.of_file(path)
        finally:
            HOST.place = ""
            self._sources.clear()

    def of_file(self, path: str) -> CodeType:
        """For a file of the host. Only Python's library is taken to stay as it is."""
        from_cache = partial(SourceFileLoader("", path).get_code, "")
        if path.startswith(STANDARD_LIBRARY) and "-packages/" not in path:
            return self._copy(path, None, from_cache)
        real = as_restored(path)
        if path not in self._sources:
            self._sources[path] = Path(real).read_bytes()
        source = self._sources[path]
        if real == path and ("-packages/" in path or path.startswith(_OWN_PACKAGES)):
            return self._copy(path, source, from_cache)
        return self.of_source(source, path)  # a .pyc file can be stale after an edit in the same second

    def of_source(self, source: str | bytes, path: str, mode: str = "exec", **_: Any) -> CodeType:
        """It can take the place of ``compile``."""
        return self._copy(path, source, lambda: compile(source, path, mode, dont_inherit=True))

    def _copy(self, path: str, version: object, compile_it: Callable[[], Any]) -> CodeType:
        key = (path, version, Active.interpreter.place)
        if key not in self._copies:
            if (path, version) not in self._marshalled:
                # A warning would appear only in the run that happens to compile the file.
                with HOST.activated(), warnings.catch_warnings(action="ignore"):
                    self._marshalled[path, version] = marshal.dumps(compile_it())
            self._copies[key] = marshal.loads(self._marshalled[path, version])
            self.on_copied(path, Active.interpreter.place)
        return self._copies[key]


CODE = CompiledCode()
