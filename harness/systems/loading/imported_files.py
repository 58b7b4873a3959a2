"""Finds the user's own Python files that a system file imports, without running them."""

import ast
from collections.abc import Iterator
from pathlib import Path


def imported_files(text: str, folder: Path) -> dict[Path, str]:
    """The files below ``folder`` that the source ``text`` imports, directly or not, with their texts."""
    files: dict[Path, str] = {}
    waiting = [(text, folder)]
    while waiting:
        source, package = waiting.pop()
        for module in _imported_modules(source, package, folder):
            for file in (Path(f"{module}.py"), module / "__init__.py"):
                if file not in files and file.is_file():
                    files[file] = file.read_text("utf-8-sig", errors="replace")
                    waiting.append((files[file], file.parent))
    return files


def string_literals(text: str) -> list[str]:
    return [node.value for node in _nodes(text) if isinstance(node, ast.Constant) and isinstance(node.value, str)]


def _imported_modules(text: str, package: Path, folder: Path) -> Iterator[Path]:
    for node in _nodes(text):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from _with_packages(folder, alias.name)
        elif isinstance(node, ast.ImportFrom):
            base = package.joinpath(*[".."] * (node.level - 1)).resolve() if node.level else folder
            for alias in node.names:
                yield from _with_packages(base, f"{node.module or ''}.{alias.name}")


def _with_packages(base: Path, module: str) -> Iterator[Path]:
    names = module.strip(".").split(".")
    if names[0] in ("harness", "nemesis", "paxos_impl"):  # the system file may be in the harness's own checkout
        return
    for name in names:
        base /= name
        yield base


def _nodes(text: str) -> Iterator[ast.AST]:
    try:
        return ast.walk(ast.parse(text))
    except SyntaxError, ValueError:
        return iter(())
