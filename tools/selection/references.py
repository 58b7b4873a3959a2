"""Finds the files that a file imports or names, without running it."""

import ast
import re
import warnings
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path, PurePosixPath

from harness.paxos.gate.sources import PACKAGES
from harness.regression.changed_lines import is_docstring

PRODUCT = tuple(f"{package}/" for package in PACKAGES)
FOLDERS = (*PACKAGES, "benchmarks", "docs", "examples", "tests", "tools")
COMMAND = "harness/__main__.py"
COMMAND_NAMES = ("torture", "harness")
LOADERS = ("import_module", "iter_modules")
"""A module that calls one of these with a computed name may load anything in its own package."""
_WORD = re.compile(r"[\w./-]+")


def project_files(root: Path) -> list[str]:
    files = (file for folder in FOLDERS for file in (root / folder).rglob("*") if file.is_file())
    return sorted(file.relative_to(root).as_posix() for file in files if "__pycache__" not in file.parts)


def parse(text: str) -> ast.Module:
    """Text that is not Python becomes one statement, so that it still differs from any other text."""
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(text)
    except SyntaxError, ValueError:
        return ast.Module([ast.Assert(ast.Constant(text))], [])


def folder_of(path: str) -> str:
    return path.rpartition("/")[0]


def parents_of(path: str) -> list[str]:
    """The nearest comes first."""
    return [str(parent) for parent in PurePosixPath(path).parents[:-1]]


class References:
    """``paths`` may include deleted files, which others may still name."""

    def __init__(self, root: Path, paths: Collection[str]) -> None:
        self._root = root
        self._paths = set(paths)
        self._by_name: dict[str, list[str]] = defaultdict(list)
        self._below: dict[str, list[str]] = defaultdict(list)
        for path in paths:
            self._by_name[PurePosixPath(path).name].append(path)
            for parent in parents_of(path):
                self._below[parent].append(path)

    def of(self, path: str) -> tuple[set[str], set[str]]:
        """The files that ``path`` imports or names, and those that it may load as part of a folder."""
        file = self._root / path
        if not path.endswith((".py", ".toml")) or not file.is_file():
            return set(), set()
        text = file.read_text(encoding="utf-8", errors="replace")
        if path.endswith(".toml"):
            return set(self._named(path, [text])), set()
        nodes = list(ast.walk(parse(text)))
        strings = _strings(nodes)
        named = {*self._imported(path, nodes), *self._named(path, strings)}
        in_folders = set(self._in_folders(path, strings))
        if any(map(_loads_computed_name, nodes)):
            in_folders.update(self._below[folder_of(path)])
        return named, in_folders

    def _imported(self, path: str, nodes: Iterable[ast.AST]) -> Iterator[str]:
        for node in nodes:
            if isinstance(node, ast.Import):
                for alias in node.names:
                    yield from self._module(alias.name)
            elif isinstance(node, ast.ImportFrom):
                package = path.split("/")[: -node.level] if node.level else []
                for alias in node.names:
                    yield from self._module(".".join(filter(None, [*package, node.module, alias.name])))

    def _module(self, dotted_name: str) -> list[str]:
        """The files of the longest prefix that is a module."""
        parts = dotted_name.split(".")
        while parts:
            stem = "/".join(parts)
            if files := [file for file in (f"{stem}.py", f"{stem}/__init__.py") if file in self._paths]:
                return files
            parts.pop()
        return []

    def _named(self, path: str, strings: Iterable[str]) -> Iterator[str]:
        is_product = path.startswith(PRODUCT)
        for word in {word for string in strings for word in _WORD.findall(string)}:
            if word in COMMAND_NAMES and not is_product:
                yield COMMAND
            elif word in self._paths:
                yield word
            elif "." in word:
                yield from self._module(word)
                yield from self._module(f"{word}.__main__")
                yield from self._with_name(path, word.rpartition("/")[2])

    def _with_name(self, path: str, name: str) -> list[str]:
        """The product names no test and no page of the manual in this way: such a name is that of a user's file."""
        files = self._by_name.get(name, [])
        if path.startswith(PRODUCT):
            return [file for file in files if file.startswith(PRODUCT)]
        return files

    def _in_folders(self, path: str, strings: Iterable[str]) -> Iterator[str]:
        for string in strings:
            name = string.rstrip("/")
            yield from self._below.get(f"{folder_of(path)}/{name}", ())
            if not path.startswith(PRODUCT):
                yield from self._below.get(name, ())


def _strings(nodes: Collection[ast.AST]) -> set[str]:
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr) and is_docstring(node)}
    constants = (node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
    return {node.value for node in constants if isinstance(node.value, str)}


def _loads_computed_name(node: ast.AST) -> bool:
    if not isinstance(node, ast.Call) or not node.args:
        return False
    name = getattr(node.func, "attr", None) or getattr(node.func, "id", "")
    return name in LOADERS and not isinstance(node.args[0], ast.Constant)
