"""Follows functions, classes and constants from one module to another, so that only their edits count as changes."""

import ast
from collections import defaultdict
from collections.abc import Mapping, Sequence


def with_moves_applied(old: Mapping[str, str], new: Mapping[str, str]) -> dict[str, str]:
    """The earlier text of each changed module that still exists, plus that of the definitions that moved into it.

    ``old`` has the earlier text of each changed or deleted module, and ``new`` the current text of all modules.
    A definition has moved if its name has left the top level of one module and appeared in another. A copy is new code.
    """
    before = {path: _top_level(text) for path, text in old.items()}
    after = {path: _top_level(new.get(path, "")) for path in old}
    departed: dict[str, list[ast.stmt]] = defaultdict(list)
    for path, statements in before.items():
        remaining = set(map(_defined_name, after[path]))
        for statement in statements:
            name = _defined_name(statement)
            if name and name not in remaining:
                departed[name].append(statement)
    return {path: _with_arrivals(before[path], after[path], departed) for path in old if path in new}


def _with_arrivals(
    before: Sequence[ast.stmt], after: Sequence[ast.stmt], departed: Mapping[str, Sequence[ast.stmt]]
) -> str:
    """Each arrival follows the same definition as in ``after``, because the two versions are compared in order."""
    own = {_defined_name(statement): statement for statement in before}
    body = list(before)
    position = 0
    for statement in filter(_defined_name, after):
        name = _defined_name(statement)
        if name in own:
            position = body.index(own[name]) + 1
        elif origin := _origin_among(departed.get(name, ())):
            body.insert(position, origin)
            position += 1
    return "\n".join(map(ast.unparse, body))


def _origin_among(namesakes: Sequence[ast.stmt]) -> ast.stmt | None:
    """If different definitions had this name, the origin is unknown, and the arrival counts as new."""
    return namesakes[0] if len(set(map(ast.dump, namesakes))) == 1 else None


def _defined_name(statement: ast.stmt) -> str:
    """Empty for a statement that is no definition, such as an import."""
    match statement:
        case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
            return name
        case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
            return ast.unparse(target)
    return ""


def _top_level(text: str) -> list[ast.stmt]:
    try:
        return ast.parse(text).body
    except SyntaxError, ValueError:
        return []  # importing the module reports the error
