"""Gives each interpreter its modules; ``module_kinds.py`` says which are its own.

Shared modules are executed in an interpreter of their own, the *template*. If one of them imports a private module, it
gets a ``Forwarder`` to the running process's copy.
"""

import builtins
import importlib
import io
import linecache
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import cache, partial
from importlib.machinery import BuiltinImporter, ExtensionFileLoader, ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from types import CodeType, LazyImportType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple

from harness.programs.in_process.core import identities
from harness.programs.in_process.core.cpython import address_of
from harness.programs.in_process.core.interpreter import HOST, Active, Interpreter, shared
from harness.programs.in_process.core.threads import STANDARD_LIBRARY, Thread, cpu, leave
from harness.programs.in_process.devices.paths import HOST_FILES, absolute, disk_of, on_disk
from harness.programs.in_process.python.adaptations import ADAPTATIONS, Forwarder, adapt_common_modules
from harness.programs.in_process.python.compiled_code import CODE
from harness.programs.in_process.python.extensions import (
    KNOWN_NAMES,
    check_import_error,
    guard_loaders,
    replace_extension,
    replace_known,
)
from harness.programs.in_process.python.module_kinds import ABSENT, AT_START, COMMON, SHARED, is_among
from harness.programs.in_process.python.module_locks import await_module, executing
from harness.programs.in_process.python.outside_run import outside_run
from harness.programs.in_process.python.own_changes import watch_modules
from harness.programs.in_process.stand_ins.building import built_in
from harness.programs.in_process.stand_ins.clocks import patch_datetime
from harness.programs.in_process.stand_ins.names import access
from harness.programs.in_process.stand_ins.opened_files import open_file

_real_import = builtins.__import__
_real_open = builtins.open
_real_abspath = vars(importlib._bootstrap_external)["_path_abspath"]


def code_of(path: str) -> CodeType:
    """The compiled file, which may be on the host or on the node's disk."""
    if on_disk(cpu.thread, path) is None:
        HOST_FILES.opened.add(os.fsencode(path))
        return CODE.of_file(path)
    with open_file(path, "rb") as file:
        source = file.read()
    linecache.cache[path] = (len(source), None, source.decode(errors="replace").splitlines(keepends=True), path)
    return CODE.of_source(source, path)


class _Private(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType:
        return code_of(self.path)

    def exec_module(self, module: ModuleType) -> None:
        try:
            with executing(self.name):
                exec(code_of(self.path), vars(module))
        except BaseException as error:
            check_import_error(error)
            raise
        if self.name in ADAPTATIONS and self.path.startswith(STANDARD_LIBRARY):
            ADAPTATIONS[self.name](module)


class _Wrapped:
    """A loader that lets ``execute`` do the work. For all else, such as ``python -m``, it asks the real one."""

    def __init__(self, real: Any, execute: Callable[[ModuleType], object], *, creates: bool) -> None:
        self._real = real
        self.exec_module = execute
        self.create_module = real.create_module if creates else lambda spec: None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class Importer:
    """The only entry of each program's ``sys.meta_path``. Create it once the host has imported all that it needs."""

    def __init__(self, stand_ins: Mapping[str, Callable[[], ModuleType]], library_path: Sequence[str]) -> None:
        self._make_stand_in = stand_ins
        self._finders = list(sys.meta_path)
        self._specs: dict[tuple[str, tuple[str, ...]], ModuleSpec | None] = {}
        self._provided: dict[str, ModuleType] = {}
        self._host_modules: dict[str, ModuleType] = {}
        """As of the last look, which has added them to one of the next two sets."""
        self._of_host: set[int] = set()
        self._of_shared: set[int] = set()
        """The addresses of the modules' globals, by which ``_import`` knows its caller."""
        self.on_provided: Callable[[str], None] = lambda name: None
        self.trusts_extensions = False
        """Only while the harness's client code is imported."""
        self._template = Interpreter({"sys": sys}, keeps_patches=False)
        self._template.sys |= {"meta_path": [self], "path": list(library_path), "stderr": io.StringIO()}
        self._install()
        self._at_start = {name: self._template.modules.get(name) or self.provide(name) for name in AT_START}

    def _install(self) -> None:
        self._note_host_modules()
        shared(sys)
        builtins.__import__ = self._import
        vars(builtins).update(
            open=built_in(_open, "builtins", "open"), id=built_in(identities.identity, "builtins", "id")
        )
        opening = {"open": _open, "open_code": _open_source, "FileIO": lambda path, mode: _open(path, "rb")}
        vars(importlib._bootstrap_external)["_io"] = SimpleNamespace(**(vars(io) | opening))
        vars(importlib._bootstrap_external)["_path_abspath"] = _absolute_source
        vars(importlib._bootstrap)["_lock_unlock_module"] = await_module
        vars(importlib._bootstrap).update(_ModuleLockManager=nullcontext, _HierarchicalLockManager=nullcontext)
        guard_loaders(lambda: Active.interpreter in (HOST, self._template))
        adapt_common_modules(self.provide("os"), self.provide("time"))
        patch_datetime()
        identities.install()

    def new_interpreter(self, path: list[str]) -> Interpreter:
        interpreter = Interpreter(dict(self._at_start))
        interpreter.sys |= {"meta_path": [self], "path": path}
        return interpreter

    def forget_files(self) -> None:
        """They may change between two runs."""
        self._specs.clear()

    # -- modules for all processes

    def provide(self, name: str) -> ModuleType:
        """Return the stand-in, the common or the shared module of that name. Raises ImportError."""
        if name not in self._provided:
            self._provided[name] = shared(self._load(name))
            self._watch_for_patches(self._provided[name])
            self.on_provided(name)
        parent, _, child = name.rpartition(".")
        if parent in self._provided:
            vars(self._provided[parent]).setdefault(child, self._provided[name])
        return self._provided[name]

    def _watch_for_patches(self, module: ModuleType) -> None:
        """A package's modules are in reach without an import."""
        package = module.__name__.partition(".")[0]
        loaded = self._template.modules if is_among(package, SHARED) else HOST.modules
        parts = [part for name, part in loaded.items() if name.startswith(f"{package}.") and self._is_for_all(name)]
        watch_modules([module, *parts])

    def _load(self, name: str) -> ModuleType:
        if name in self._make_stand_in:
            with outside_run(HOST, name):
                return self._make_stand_in[name]()
        is_shared = is_among(name, SHARED)
        with outside_run(self._template if is_shared else HOST, name):
            module = importlib.import_module(name)
        self._note_host_modules()
        return module

    def _note_host_modules(self) -> None:
        noted, self._host_modules = self._host_modules, HOST.modules.copy()
        for name, module in self._host_modules.items():
            if noted.get(name) is not module and isinstance(module, ModuleType):
                (self._of_shared if is_among(name, COMMON) else self._of_host).add(address_of(vars(module)))

    def _is_for_all(self, name: str) -> bool:
        return name in self._make_stand_in or is_among(name, COMMON) or is_among(name, SHARED)

    # -- ``import``

    def _import(self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:
        # C code such as pickle passes a list. It wants the module in the active interpreter, whoever has called it.
        if Active.interpreter is not HOST and type(fromlist) is not list:
            caller = address_of(globals)
            if caller in self._of_host:
                with HOST.activated():
                    module = _real_import(name, globals, locals, fromlist, level)
                self._note_host_modules()
                return module
            if caller in self._of_shared and not (fromlist or level or self._is_for_all(name)):
                # While one process resolved a lazy import, Python would take another one's attempt for a cycle.
                if type(globals.get(name.partition(".")[0])) is not LazyImportType:
                    _real_import(name)
                return _forwarder(name)
            if name not in sys.modules and not level and self._is_ready_made(name):
                sys.modules[name] = self._provided[name]
        return _real_import(name, globals, locals, fromlist, level)

    def _is_ready_made(self, name: str) -> bool:
        """Whether the import system, which is slow, would only take over the module for all processes."""
        if name not in self._provided or "." in name or not self._is_for_all(name):
            return False
        is_usual = Active.interpreter is not self._template and sys.meta_path == [self]
        return is_usual and _is_standard(self._search(name, None))

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name in ABSENT:
            return None
        package = name.partition(".")[0]
        spec = self._search(name, path)
        if package == name:
            is_standard = spec is not None and (_is_standard(spec) or name == "msgspec")
        else:
            is_standard = sys.modules.get(package) is self._provided.get(package) or _is_standard(spec)
        if is_standard and is_among(name, SHARED) and Active.interpreter is self._template:
            return spec and self._executed_for_all(spec)
        if is_standard and self._is_for_all(name):
            return self._taken_over(name, spec)
        if spec is None or spec.loader is None or spec.origin == "frozen":
            return spec
        return self._for_one_process(spec)

    def find_distributions(self, *context: Any) -> Any:
        """``importlib.metadata`` asks each entry of ``sys.meta_path``."""
        return importlib.import_module("importlib.metadata").MetadataPathFinder.find_distributions(*context)

    def _for_one_process(self, spec: ModuleSpec) -> ModuleSpec | None:
        name, is_standard = spec.name, _is_standard(spec)
        if name in KNOWN_NAMES and is_standard and not self.trusts_extensions:
            spec.loader = _Wrapped(spec.loader, replace_known, creates=False)  # type: ignore[assignment]
            return spec
        if type(spec.loader) in (SourceFileLoader, _Private):
            spec.loader = _Private(name, str(spec.origin))
            return spec
        if self.trusts_extensions:
            return self._taken_over(name, spec)
        loader: object = spec.loader
        is_extension = loader is BuiltinImporter or isinstance(loader, ExtensionFileLoader)
        is_replaced = is_extension and Active.interpreter is not self._template
        execute = partial(replace_extension, is_standard=is_standard) if is_replaced else _refuse
        spec.loader = _Wrapped(loader, execute, creates=False)  # type: ignore[assignment]
        return spec

    def _search(self, name: str, path: Sequence[str] | None) -> ModuleSpec | None:
        given = sys.path if path is None else path
        folders = _folders(cpu.thread, [folder for folder in given if isinstance(folder, str)])
        if folders.on_disk and (spec := _on_nodes_disk(name, folders.on_disk)):
            return spec
        key = (name, folders.absolute)
        if key not in self._specs:
            path = list(folders.absolute) if folders.has_relative else path  # the finders know only the real directory
            specs = (finder.find_spec(name, path) for finder in self._finders)
            self._specs[key] = next(filter(None, specs), None)
        spec = self._specs[key]
        if spec is None:
            return None
        if spec.loader is None:  # a namespace package belongs to one interpreter
            return self._specs.pop(key)
        own = ModuleSpec(name, None)  # ``copy`` would import a module
        vars(own).update(vars(spec), _uninitialized_submodules=[])
        return own

    def _executed_for_all(self, spec: ModuleSpec) -> ModuleSpec:
        loader: Any = spec.loader
        if type(loader) is SourceFileLoader:
            loader = _Private(spec.name, loader.path)

        def execute(module: ModuleType) -> None:
            self._of_shared.add(address_of(vars(module)))
            loader.exec_module(module)
            if spec.name in ADAPTATIONS and type(loader) is not _Private:
                ADAPTATIONS[spec.name](module)
            shared(module)

        spec.loader = _Wrapped(loader, execute, creates=True)  # type: ignore[assignment]
        return spec

    def _taken_over(self, name: str, found: ModuleSpec | None) -> ModuleSpec | None:
        """The import system takes whatever a loader leaves in ``sys.modules``."""
        if found is None and name not in HOST.modules:
            return None
        spec = found or ModuleSpec(name, None)
        take = _Wrapped(spec.loader, lambda _: sys.modules.update({name: self.provide(name)}), creates=False)
        spec.loader = take  # type: ignore[assignment]
        return spec


def _refuse(module: ModuleType) -> None:
    leave(f"it imports {module.__name__}, which is no source file")


def _is_standard(spec: ModuleSpec | None) -> bool:
    origin = spec.origin or "" if spec else ""
    return origin in ("built-in", "frozen") or (origin.startswith(STANDARD_LIBRARY) and "-packages/" not in origin)


class _Folders(NamedTuple):
    """A path on which modules are searched."""

    absolute: tuple[str, ...]
    on_disk: tuple[str, ...]
    has_relative: bool


_known_folders: dict[tuple[object, ...], _Folders] = {}


def _folders(thread: Thread, given: list[str]) -> _Folders:
    key = (thread.machine, thread.process.directory, *given)
    if key not in _known_folders:
        full = tuple(absolute(thread, folder or ".") for folder in given)
        own = tuple(folder for folder in full if on_disk(thread, folder) is not None)
        _known_folders[key] = _Folders(full, own, not all(folder.startswith("/") for folder in given))
    return _known_folders[key]


def _on_nodes_disk(name: str, folders: Sequence[str]) -> ModuleSpec | None:
    if name in sys.builtin_module_names:
        return None
    last = name.rpartition(".")[2]
    for folder in folders:
        if not _has_entry(folder, last, f"{last}.py"):  # the usual case, for which ``access`` would be slow
            continue
        for file in (f"{folder}/{last}/__init__.py", f"{folder}/{last}.py"):
            if access(file, os.F_OK):
                return spec_from_file_location(name, file, loader=_Private(name, file))  # type: ignore[arg-type]
    return None


def _has_entry(folder: str, *names: str) -> bool:
    try:
        entries = disk_of(cpu.thread).find(on_disk(cpu.thread, folder) or ()).entries
    except OSError:
        return False
    return any(os.fsencode(name) in entries for name in names)


@cache
def _forwarder(name: str) -> Forwarder:
    """``import a.b`` binds the name ``a``."""
    package = name.partition(".")[0]

    def find() -> ModuleType:
        if name not in sys.modules:
            _real_import(name)
        return sys.modules[package]

    return Forwarder(find)


def _open(*arguments: Any, **keywords: Any) -> Any:
    return (_real_open if Active.interpreter is HOST else open_file)(*arguments, **keywords)


def _absolute_source(path: str) -> str:
    return _real_abspath(path) if Active.interpreter is HOST else absolute(cpu.thread, path or ".")


def _open_source(path: str) -> Any:
    """For the loaders that programs make themselves, as with ``importlib.util.spec_from_file_location``."""
    return _open(path, "rb")
