"""Finds the user's own Python files that a source imports, without running them.

An import counts wherever it is: at the top, marked ``lazy``, inside a function, or as ``import_module("name")``.
"""

import ast
import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

_NOT_THE_USERS = ("harness", "nemesis", "paxos_impl")
"""The system file may be in the harness's own checkout."""
_IMPORT_FUNCTIONS = ("import_module", "__import__")


class Import(NamedTuple):
    module: str
    """A dotted name. Its last part may be a member of a module."""
    level: int = 0
    """The number of dots before a relative name."""


class _Parsed(NamedTuple):
    imports: tuple[Import, ...]
    strings: tuple[str, ...]


def imported_files(text: str, folder: Path, more_folders: Sequence[Path] = ()) -> dict[Path, str]:
    """The files below these folders that the source ``text`` in ``folder`` imports, directly or not, with their texts."""
    return files_of(_parse(text).imports, folder, more_folders)


def files_of(imports: Iterable[Import], folder: Path, more_folders: Sequence[Path] = ()) -> dict[Path, str]:
    """Like ``imported_files``, for imports that are already known."""
    files: dict[Path, str] = {}
    waiting = [(imported, folder) for imported in imports]
    seen: set[tuple[Path, str]] = set()
    while waiting:
        imported, package = waiting.pop()
        bases = [package.joinpath(*[".."] * (imported.level - 1)).resolve()] if imported.level else [folder]
        if not imported.level and imported.module.partition(".")[0] not in sys.stdlib_module_names:
            bases += more_folders
        new_bases = [base for base in bases if (base, imported.module) not in seen]
        seen.update((base, imported.module) for base in new_bases)
        for file in (file for base in new_bases for file in _files_along(base, imported)):
            if file not in files:
                files[file] = file.read_text("utf-8-sig", errors="replace")
                waiting += [(further, file.parent) for further in _parse(files[file]).imports]
    return files


def string_literals(text: str) -> tuple[str, ...]:
    return _parse(text).strings


def imports_in(node: ast.AST) -> Iterator[Import]:
    """What this one statement or call imports."""
    match node:
        case ast.Import(names):
            yield from (Import(alias.name) for alias in names)
        case ast.ImportFrom(module, names, level):
            yield from (Import(f"{module or ''}.{alias.name}".strip("."), level) for alias in names)
        case ast.Call(ast.Name(function) | ast.Attribute(_, function), [ast.Constant(str(name)), *_]):
            module = name.lstrip(".")
            if function in _IMPORT_FUNCTIONS and all(map(str.isidentifier, module.split("."))):
                yield Import(module, len(name) - len(module))


def _files_along(base: Path, imported: Import) -> Iterator[Path]:
    """The file of the module, and those of the packages around it."""
    names = imported.module.split(".")
    if names[0] in _NOT_THE_USERS and not imported.level:
        return
    for name in names:
        base /= name
        yield from filter(Path.is_file, (Path(f"{base}.py"), base / "__init__.py"))
        if not base.is_dir():
            return


@lru_cache(maxsize=4096)
def _parse(text: str) -> _Parsed:
    try:
        nodes = list(ast.walk(ast.parse(text)))
    except SyntaxError, ValueError:
        nodes = []
    imports = (imported for node in nodes for imported in imports_in(node))
    strings = (node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))
    return _Parsed(tuple(imports), tuple(strings))
