"""The source text of a planted bug. Its hash decides whether a plan or a measurement is still valid.

For a bundled bug this is the text of its classes. A user's bug also includes what it depends on in its file: helpers,
constants, base classes and statements with side effects. Imports are not followed.
"""

import ast
import functools
import inspect
import linecache
import sys

OWN = "planted_"
"""The name prefix of modules loaded from a user's file."""


def text_of(classes: tuple[type, ...]) -> str:
    texts = [_source_of(class_) for class_ in classes]
    if classes[0].__module__.startswith(OWN):
        texts += _dependencies_of(classes)
    return "\n".join(texts)


def _source_of(class_: type) -> str:
    """The same as ``inspect.getsource``, which before Python 3.13 parses the whole file again for each class."""
    if class_.__module__.startswith(f"{__package__}."):  # a user's file may change, or define a name twice
        source = _class_sources(class_.__module__).get(class_.__qualname__)
        if source is not None:
            return source
    return inspect.getsource(class_)


@functools.cache
def _class_sources(module: str) -> dict[str, str]:
    """Name -> source, for the top-level classes of a module."""
    lines, _ = inspect.getsourcelines(sys.modules[module])
    classes = [node for node in ast.parse("".join(lines)).body if isinstance(node, ast.ClassDef)]
    return {node.name: "".join(inspect.getblock(lines[_first_line(node) - 1 :])) for node in classes}


def _dependencies_of(classes: tuple[type, ...]) -> list[str]:
    """The statements that the classes depend on, transitively, plus all statements that bind no name, in file order."""
    module = sys.modules[classes[0].__module__]
    lines = linecache.getlines(str(module.__file__))
    statements = [node for node in ast.parse("".join(lines)).body if not _is_docstring_or_import(node)]
    names = {name for name, value in vars(module).items() if value in classes}
    own = [node for node in statements if isinstance(node, ast.ClassDef) and node.name in names]
    needed: list[ast.stmt] = []
    more = [node for node in statements if not _bound(node)]
    while more or not needed:
        needed += more
        names = names.union(*map(_used, more))
        more = [node for node in statements if node not in needed and names & _bound(node)]
    dependencies = [node for node in statements if node in needed and node not in own]
    return ["".join(lines[_first_line(node) - 1 : node.end_lineno]) for node in dependencies]


def _is_docstring_or_import(node: ast.stmt) -> bool:
    docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
    return docstring or isinstance(node, ast.Import | ast.ImportFrom)


def _bound(node: ast.stmt) -> set[str]:
    """The names that a definition or an assignment binds."""
    if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return {node.name}
    if not isinstance(node, ast.Assign | ast.AnnAssign):
        return set()
    return {part.id for part in ast.walk(node) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)}


def _used(node: ast.stmt) -> set[str]:
    return {part.id for part in ast.walk(node) if isinstance(part, ast.Name)}


def _first_line(node: ast.stmt) -> int:
    decorators = node.decorator_list if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) else []
    return min([node.lineno, *(decorator.lineno for decorator in decorators)])
