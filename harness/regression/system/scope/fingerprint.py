"""Recognises a user's function or class after an edit of its names, comments, annotations or layout."""

import ast
import copy
import functools
import hashlib
import importlib.util
import inspect
import re
import sys
import textwrap
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path, PurePath
from types import FunctionType, ModuleType
from typing import Any

from harness.regression.build_files import is_installed
from harness.runs.opened_files import is_users_file
from harness.systems.loading.imported_files import imported_files, imports_in
from harness.systems.own_code.calls import UserCodeError, call
from harness.systems.own_code.modules import resolved

_MAX_DEPTH = 12
_ONLY_NAMES = ("name", "about")
_PRINTING = ("__repr__", "__str__")
"""Adding one is harmless: no check can have relied on the default, which prints an address."""
_REFLECTION = {"getattr", "attrgetter", "methodcaller", "vars", "__dict__", "__getattribute__"}


def fingerprint(value: object, owner: object = None) -> str:
    """It covers the user's functions and constants that the value refers to. ``owner`` is the ``self`` of a method."""
    return _hashed(_Reader(owner).text(value))


def detailed_fingerprint(value: object, owner: object = None) -> str:
    """Like ``fingerprint``, with the details that ``what_changed`` needs. Words are separated by spaces.

    The second word covers only what can run. Each further one is NAME=HASH, for a function among that.
    """
    names: set[str] = set()
    reader = _Reader(owner, names, is_function=inspect.isroutine(value))
    known_names = -1
    while known_names < len(names):  # each method that is found may name further ones
        known_names = len(names)
        reachable = reader.text(value)
    parts = (f"{name}={digest}" for name, digest in sorted(reader.functions.items()))
    return " ".join([fingerprint(value, owner), _hashed(reachable), *parts])


def what_changed(old: str, new: str) -> list[str] | None:
    """Compare two results of ``detailed_fingerprint``. None if the code does the same.

    Otherwise the names of the edited functions, which are none if a constant has changed.
    """
    old_whole, *old_details = old.split(" ")
    new_whole, *new_details = new.split(" ")
    if old_whole == new_whole:
        return None
    if not old_details or not new_details:  # as for the name of a bundled workload
        return []
    old_reachable, *old_parts = old_details
    new_reachable, *new_parts = new_details
    edited = [part.partition("=")[0] for part in old_parts if part not in new_parts]
    if old_reachable == new_reachable and not any(name.endswith(_PRINTING) for name in edited):
        return None
    return edited


def _hashed(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def _is_own(definition: FunctionType | type) -> bool:
    return _is_own_file(getattr(sys.modules.get(definition.__module__), "__file__", None))


def _is_own_file(file: str | None) -> bool:
    return file is not None and is_users_file(file) and not is_installed(Path(file))


def _is_own_module(name: str) -> bool:
    """Whether the top-level package of that name is the user's. It is not imported."""
    try:
        spec = importlib.util.find_spec(name.partition(".")[0])
    except ImportError, ValueError:
        return False
    if spec is None:
        return False
    places = [spec.origin] if spec.has_location else [f"{folder}/" for folder in spec.submodule_search_locations or ()]
    return any(map(_is_own_file, places))


def _is_users_module(value: object) -> bool:
    return isinstance(value, ModuleType) and is_users_file(getattr(value, "__file__", None) or "/usr/")


def _member(holder: object, name: str) -> object:
    """A module may import its members only when they are used, but an object's properties must not run."""
    if isinstance(holder, ModuleType):
        with suppress(UserCodeError):
            return call(getattr, holder, name, limit_s=None)
    return inspect.getattr_static(holder, name, name)


def _whole_module(module: ModuleType) -> str:
    """All of its code and of what it imports, for a module of which any member may be used."""
    file = getattr(module, "__file__", None)
    if file is None or not _is_own_file(file):
        return module.__name__
    path = Path(file)
    depth = module.__name__.count(".") + (path.name == "__init__.py")
    texts = imported_files(f"import {module.__name__}", path.parents[depth]).values()
    return str(sorted(map(_without_layout, texts or [path.read_text("utf-8-sig")])))


def _without_layout(text: str) -> str:
    with suppress(SyntaxError, ValueError):
        return _hashed(ast.unparse(ast.parse(text)))
    return _hashed(text)


class _Reader:
    """With ``names``, it collects the names that the code mentions, and leaves out the methods that cannot run."""

    def __init__(self, owner: object, names: set[str] | None = None, *, is_function: bool = False) -> None:
        self.owner = owner
        self.names = names
        self.functions: dict[str, str] = {}
        """The qualified name of each function that was read -> a hash of its own code."""
        self._is_function = is_function
        self._open: list[int] = []

    def text(self, value: Any) -> str:
        value = resolved(value)
        if id(value) in self._open or len(self._open) > _MAX_DEPTH:
            return "…"
        self._open.append(id(value))
        try:
            return self._of_code(value) or self._of_data(value)
        finally:
            self._open.pop()

    def _of_code(self, value: Any) -> str:
        if isinstance(value, ModuleType):
            return _whole_module(value)
        if isinstance(value, functools.partial):
            return self.text([value.func, value.args, value.keywords])
        if isinstance(value, property):
            return self.text(value.fget)
        if inspect.ismethod(value) or isinstance(value, staticmethod | classmethod):
            return self.text(value.__func__)
        if not isinstance(value, FunctionType | type):
            return value.__qualname__ if inspect.isbuiltin(value) else ""
        if not _is_own(value):
            wrapped = getattr(value, "__wrapped__", None)
            return f"{value.__qualname__}({self.text(wrapped)})"  # an upgrade may move it to another module
        if isinstance(value, FunctionType):
            return self._of_function(value)
        return self.text([value.__bases__, self._members(value)])

    def _members(self, class_: type) -> dict[str, object]:
        members = _attributes(class_)
        if self.names is None:
            return members
        for name in members.keys() & _PRINTING:
            self.functions[f"{class_.__qualname__}.{name}"] = fingerprint(members.pop(name), self.owner)
        # The harness may call any method of a checker or a workload, and a library any method of its subclass.
        has_other_callers = not self._is_function or not all(map(_is_own, class_.__mro__[:-1]))
        if has_other_callers or self.names & _REFLECTION:
            return members
        return {
            name: member
            for name, member in members.items()
            if name in self.names or name.startswith("__") or not isinstance(member, FunctionType)
        }

    def _of_data(self, value: Any) -> str:
        if isinstance(value, PurePath):
            return value.name  # each side has a tree of its own
        if isinstance(value, str | bytes | int | float | range | None):
            return repr(value).replace(str(Path.cwd()), "")
        if isinstance(value, re.Pattern):
            return self.text([value.pattern, value.flags])
        if isinstance(value, Mapping):
            return self.text(list(value.items()))
        if isinstance(value, set | frozenset):
            return str(sorted(map(self.text, value)))
        if isinstance(value, list | tuple):
            return f"[{', '.join(map(self.text, value))}]"
        has_own_state = _is_own(type(value)) or hasattr(value, "__wrapped__")
        return self.text([type(value), _attributes(value) if has_own_state else {}])

    def _of_function(self, function: FunctionType) -> str:
        try:
            tree = ast.parse(textwrap.dedent(inspect.getsource(function.__code__)))
        except OSError, SyntaxError:  # generated code, or a lambda within a statement of several lines
            code = function.__code__
            return self.text([code.co_code, code.co_names, code.co_consts])
        if function.__name__ == "<lambda>":
            tree = ast.Module([ast.Expr(one) for one in ast.walk(tree) if isinstance(one, ast.Lambda)], [])
        if self.names is not None:
            self.names.update(node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute))
            self.names.update(node.id for node in ast.walk(tree) if isinstance(node, ast.Name))
            own_code = _Anonymous(None, function, tree).visit(copy.deepcopy(tree))
            self.functions[function.__qualname__] = _hashed(ast.unparse(own_code))
        return ast.unparse(_Anonymous(self, function, tree).visit(tree))


def _attributes(value: object) -> dict[str, object]:
    named = dict(getattr(value, "__dict__", {}))
    return {
        name: named[name]
        for name in sorted(named)
        if name not in _ONLY_NAMES and (not name.startswith("__") or isinstance(named[name], FunctionType))
    }


class _Anonymous(ast.NodeTransformer):
    """Numbers the local names, and with a ``reader`` replaces each other name by what it stands for."""

    def __init__(self, reader: _Reader | None, function: FunctionType, tree: ast.AST) -> None:
        self._reader = reader
        self._outer = {**function.__globals__, **inspect.getclosurevars(function).nonlocals}
        self._globals = function.__globals__
        for node in ast.walk(tree):
            if isinstance(node, ast.Import | ast.ImportFrom) and self._imports_own_code(node):
                self._outer |= self._bound_by(node)
        parameters = [node.arg for node in ast.walk(tree) if isinstance(node, ast.arg)]
        stored = [node.id for node in ast.walk(tree) if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]
        self._local = {name: f"_{number}" for number, name in enumerate(dict.fromkeys([*parameters, *stored]))}

    def visit_FunctionDef(self, node: ast.FunctionDef | ast.AsyncFunctionDef) -> ast.AST:
        if ast.get_docstring(node) is not None:
            node.body = node.body[1:] or [ast.Pass()]
        node.name = "_"
        node.returns = None
        return self.generic_visit(node)

    visit_AsyncFunctionDef = visit_FunctionDef

    def visit_arg(self, node: ast.arg) -> ast.AST:
        return ast.arg(self._local[node.arg])

    def visit_Import(self, node: ast.Import | ast.ImportFrom) -> ast.AST | None:
        """The names that it binds are replaced where they are used, as if it were at the top of the file."""
        return None if self._imports_own_code(node) else node

    visit_ImportFrom = visit_Import

    def visit_Call(self, node: ast.Call) -> ast.AST:
        """Replaces ``import_module("name")``."""
        if self._reader is None or not self._imports_own_code(node):
            return self.generic_visit(node)
        (imported,) = imports_in(node)
        name = "." * imported.level + imported.module
        with suppress(UserCodeError):
            module = call(importlib.import_module, name, self._globals.get("__package__"), limit_s=None)
            return ast.Constant(self._reader.text(module))
        return node

    def visit_Attribute(self, node: ast.Attribute) -> ast.AST:
        if self._reader is not None:
            is_self = isinstance(node.value, ast.Name) and node.value.id == "self"
            holder = self._reader.owner if is_self else self._value_of(node.value)
            if holder is not None and (_is_users_module(holder) or holder is self._reader.owner):
                return ast.Constant(self._reader.text(_member(holder, node.attr)))
        return self.generic_visit(node)

    def _value_of(self, node: ast.AST) -> object:
        """What a name stands for, or a dotted name that leads to one of the user's modules. Otherwise None."""
        if isinstance(node, ast.Name):
            return resolved(self._outer.get(node.id))
        if isinstance(node, ast.Attribute) and isinstance(package := self._value_of(node.value), ModuleType):
            return _member(package, node.attr) if _is_own_module(package.__name__) else None
        return None

    def _imports_own_code(self, node: ast.AST) -> bool:
        return any(imported.level or _is_own_module(imported.module) for imported in imports_in(node))

    def _bound_by(self, statement: ast.stmt) -> dict[str, object]:
        bound: dict[str, object] = {}
        with suppress(UserCodeError):  # a run reports it
            call(exec, ast.unparse(statement), self._globals, bound, limit_s=None)
        return bound

    def visit_Name(self, node: ast.Name) -> ast.AST:
        if node.id in self._local:
            return ast.Name(self._local[node.id], node.ctx)
        if self._reader is not None and node.id in self._outer and not node.id.startswith("__"):
            return ast.Constant(self._reader.text(self._outer[node.id]))
        return node
