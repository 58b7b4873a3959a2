"""Which of the product's modules imports which, read from their source."""

import ast
import functools
import itertools
import re
from pathlib import Path
from typing import NamedTuple

import harness

ROOT = Path(harness.__file__).parents[1]
IMPORT_OR_SKIPPED = re.compile(
    r"""
      \n([ ]*+ (?:lazy[ ])?) ( from[ ][\w.]+[ ]import[ ]\([^)]*\) | (?:from[ ][\w.]+[ ])?import[ ][^\n]* )
    | \#[^\n]*
    | "{3} (?:[^"\\]++|\\.|"(?!""))*+ "{3}
    | '{3} (?:[^'\\]++|\\.|'(?!''))*+ '{3}
    | " (?:[^"\\]++|\\.)*+ "
    | ' (?:[^'\\]++|\\.)*+ '
    """,
    re.VERBOSE | re.DOTALL,
)
"""Captures an import statement and what precedes it. It skips comments and strings, by matching them too."""


class Import(NamedTuple):
    module: str
    imported: str
    is_eager: bool
    """False for a ``lazy import``, and for one in a block."""


@functools.cache
def sources() -> dict[str, Path]:
    return {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
        for package in ("harness", "reports", "nemesis", "paxos_impl")
        for path in (ROOT / package).rglob("*.py")
    }


@functools.cache
def text_of(path: Path) -> str:
    return path.read_text()


def path_of(module: str) -> str:
    return str(sources()[module].relative_to(ROOT))


def import_statements(source: str) -> list[tuple[ast.stmt, bool]]:
    """Each statement at any depth, and whether it is eager. Parsing only these is several times faster."""
    text = f"\n{source}"
    last = text.rfind("import ")
    matches = itertools.takewhile(lambda match: match.start() < last, IMPORT_OR_SKIPPED.finditer(text))
    found = [match for match in matches if match[2]]
    statements = ast.parse("\n".join(match[2] for match in found)).body
    return [(statement, not match[1]) for statement, match in zip(statements, found, strict=True)]


@functools.cache
def all_imports() -> frozenset[Import]:
    """The public API in ``harness/__init__.py`` is left out: it imports everything, on first use."""
    found = {
        Import(module, imported, is_eager)
        for module, path in sources().items()
        for statement, is_eager in import_statements(text_of(path))
        for imported in _modules_in(statement)
        if imported.split(".")[0] in sources()
    }
    return frozenset(one for one in found if one.module != one.imported and "harness" not in one[:2])


def _modules_in(statement: ast.stmt) -> set[str]:
    if isinstance(statement, ast.Import):
        return {alias.name for alias in statement.names}
    assert isinstance(statement, ast.ImportFrom)
    members = (f"{statement.module}.{alias.name}" for alias in statement.names)
    return {member if member in sources() else str(statement.module) for member in members}
