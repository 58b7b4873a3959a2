"""Finds the source files on which a class depends, from their import statements.

Nothing is imported, and ``sys.modules`` is not consulted, so every process with these files finds the same ones.
A module that is loaded by a computed name is therefore missed.
"""

import ast
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

_LIBRARY = ("paxos_impl", "harness", "nemesis")
_INSTALLED = ("site-packages", "dist-packages")


def imported_sources(file: Path, module: str) -> list[bytes]:
    """The contents of the files that this one imports from its own project, also indirectly, in a fixed order."""
    package, _, _ = module.partition(".")
    if package in _LIBRARY or package in sys.stdlib_module_names:
        return []
    file = file.resolve()
    sources = {file: file.read_bytes()}
    found = [file]
    for importer in found:
        for level, name in _imports(sources[importer]):
            roots = importer.parents[level - 1 : level] if level else _roots(file, name.partition(".")[0])
            for path in (path for root in roots for path in _files_of(root, name) if path not in sources):
                with suppress(OSError):  # the name is not that of a file in the project
                    sources[path] = path.read_bytes()
                    found.append(path)
    return [sources[path] for path in found[1:]]


def _roots(file: Path, package: str) -> list[Path]:
    """Where the file's project can have this top-level package: beside the file or its package, or around it."""
    if package in _LIBRARY:
        return []
    outside = next((directory for directory in file.parents if not (directory / "__init__.py").exists()), file.parent)
    beside = [directory for directory in dict.fromkeys([file.parent, outside]) if directory.name not in _INSTALLED]
    return beside + [directory.parent for directory in file.parents if directory.name == package]


@lru_cache(maxsize=256)
def _imports(source: bytes) -> list[tuple[int, str]]:
    """The number of leading dots, and the dotted name, of all that the source imports anywhere."""
    try:
        tree = ast.parse(source)
    except SyntaxError, ValueError:
        return []
    found = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            found += [(0, alias.name) for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            prefix = f"{node.module}." if node.module else ""
            found += [(node.level, prefix + alias.name) for alias in node.names]
    return found


def _files_of(directory: Path, name: str) -> Iterator[Path]:
    for part in name.split("."):
        yield directory / f"{part}.py"
        directory /= part
        yield directory / "__init__.py"
