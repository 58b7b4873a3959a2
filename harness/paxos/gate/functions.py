"""Finds the functions whose own code has changed. The gate passes only if each of them was entered."""

import ast
from collections.abc import Iterator

from harness.regression.changed_lines import Line, is_docstring

Function = ast.FunctionDef | ast.AsyncFunctionDef


def changed_functions(path: str, old: str, new: str) -> list[Line]:
    """The first statement of each new or edited function. Stubs are left out, because nothing is meant to call them."""
    before = {(name, ast.dump(function)) for name, function in _functions_in(old)}
    return [
        Line(path, function.body[0].lineno, name, changed=False)
        for name, function in _functions_in(new)
        if not _is_stub(function) and (name, ast.dump(function)) not in before
    ]


def _functions_in(text: str) -> list[tuple[str, Function]]:
    """With their qualified names, and without their docstrings."""
    try:
        functions = list(_nested(ast.parse(text), prefix=""))
    except SyntaxError, ValueError:
        return []  # importing the module reports the error
    for _, function in functions:
        function.body = [statement for statement in function.body if not is_docstring(statement)]
    return functions


def _nested(parent: ast.AST, prefix: str) -> Iterator[tuple[str, Function]]:
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, Function):
            yield prefix + node.name, node
        if isinstance(node, Function | ast.ClassDef):
            yield from _nested(node, f"{prefix}{node.name}.")
        else:
            yield from _nested(node, prefix)


def _is_stub(function: Function) -> bool:
    texts = map(ast.unparse, function.body)
    return all(text == "..." or text.startswith("raise NotImplementedError") for text in texts)
