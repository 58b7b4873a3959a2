"""The source text of a planted bug. Its hash decides whether a plan or a measurement is still valid.

For a bundled bug this is the text of its classes. A user's bug also includes what it depends on in its file: helpers,
constants, base classes and statements with side effects. Imports are not followed.
"""

import ast
import inspect
import linecache
import sys

OWN = "planted_"
"""The name prefix of modules loaded from a user's file."""


def text_of(classes: tuple[type, ...]) -> str:
    texts = [inspect.getsource(class_) for class_ in classes]
    if classes[0].__module__.startswith(OWN):
        texts += _dependencies_of(classes)
    return "\n".join(texts)


def _dependencies_of(classes: tuple[type, ...]) -> list[str]:
    """The statements that the classes depend on, transitively, plus all statements that bind no name, in file order."""
    module = sys.modules[classes[0].__module__]
    lines = linecache.getlines(str(module.__file__))
    statements = [one for one in ast.parse("".join(lines)).body if not _is_docstring_or_import(one)]
    names = {name for name, value in vars(module).items() if value in classes}
    own = [one for one in statements if isinstance(one, ast.ClassDef) and one.name in names]
    needed: list[ast.stmt] = []
    more = [one for one in statements if not _bound(one)]
    while more or not needed:
        needed += more
        names = names.union(*map(_used, more))
        more = [one for one in statements if one not in needed and names & _bound(one)]
    dependencies = [one for one in statements if one in needed and one not in own]
    return ["".join(lines[_first_line(one) - 1 : one.end_lineno]) for one in dependencies]


def _is_docstring_or_import(one: ast.stmt) -> bool:
    docstring = isinstance(one, ast.Expr) and isinstance(one.value, ast.Constant)
    return docstring or isinstance(one, ast.Import | ast.ImportFrom)


def _bound(one: ast.stmt) -> set[str]:
    """The names that a definition or an assignment binds."""
    if isinstance(one, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return {one.name}
    if not isinstance(one, ast.Assign | ast.AnnAssign):
        return set()
    return {part.id for part in ast.walk(one) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)}


def _used(one: ast.stmt) -> set[str]:
    return {part.id for part in ast.walk(one) if isinstance(part, ast.Name)}


def _first_line(one: ast.stmt) -> int:
    decorators = one.decorator_list if isinstance(one, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) else []
    return min([one.lineno, *(decorator.lineno for decorator in decorators)])
