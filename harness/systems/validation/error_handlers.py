"""Reads from a system's source whether its client could turn an error into a result. This only words a hint."""

import ast

from harness.systems.loading.find import folder_of
from harness.systems.loading.hooks import has_hook
from harness.systems.loading.imported_files import imported_files
from harness.systems.system import System


def may_swallow_errors(system: System, text: str | None) -> bool:
    """``text``: that of the system file. True if the client's source is not at hand."""
    if text is None or has_hook(system, "client_command"):
        return True
    try:
        trees = [ast.parse(source) for source in (text, *imported_files(text, folder_of(system)).values())]
    except (SyntaxError, ValueError):
        return True
    return any(_swallows(node) for tree in trees for node in ast.walk(tree))


def _swallows(node: ast.AST) -> bool:
    if isinstance(node, ast.ExceptHandler):
        may_return = any(isinstance(inner, ast.Return) for inner in ast.walk(node))
        return may_return or not isinstance(node.body[-1], ast.Raise)
    return isinstance(node, ast.withitem) and "suppress" in ast.unparse(node)
