"""Finds protocol methods without side effects.

These can be called again to see whether a planted bug changed their result.

Purity is decided conservatively from the source: a method, and all that it calls, may only read, compare and return.
The bug's override must be pure too, and must be the bug's only method, or the bug could change the state that the
correct method reads.
"""

import ast
import functools
import inspect
import textwrap
from collections.abc import Callable
from types import FunctionType
from typing import Any, get_type_hints

from paxos_impl.parts import CORRECT

PURE_NODES = (
    ast.Return, ast.If, ast.Pass, ast.For, ast.Continue, ast.Break, ast.Assign, ast.AnnAssign, ast.BoolOp, ast.BinOp,
    ast.UnaryOp, ast.Compare, ast.IfExp, ast.NamedExpr, ast.Constant, ast.Name, ast.Attribute, ast.Subscript, ast.Slice,
    ast.Tuple, ast.List, ast.Set, ast.Dict, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp,
    ast.comprehension, ast.Call, ast.keyword, ast.boolop, ast.operator, ast.unaryop, ast.cmpop, ast.expr_context,
)  # fmt: skip
BUILTINS = {
    "len", "max", "min", "sum", "any", "all", "sorted", "reversed",
    "abs", "range", "isinstance", "bool", "int", "set", "tuple",
}  # fmt: skip
MAPPING_READERS = {"get", "items", "keys", "values"}
"""Read-only methods of mappings. A test checks that no protocol class has a method with one of these names."""
COMPARABLE_RETURN_TYPES = {bool, int, int | None}
_CLASS_OF_FIELD = {**vars(CORRECT), "local": CORRECT.replica}
"""A node's components refer to each other by the field names of ``Parts``, and to their replica as ``local``."""


@functools.cache
def pure_rule(class_: type, base: type) -> tuple[str, Callable[..., Any]] | None:
    """(name, correct method) of the bug's only override, if both are pure and return a bool or number.

    Otherwise None.
    """
    own = {name: value for name, value in vars(class_).items() if _is_written_by_author(name, value)}
    if len(own) != 1 or class_.__bases__ != (base,) or type(class_) is not type(base):
        return None
    ((name, override),) = own.items()
    rule: Any = inspect.getattr_static(base, name, None)
    if not _is_pure(override, class_, base) or not _is_pure(rule, base, base):
        return None
    if get_type_hints(rule).get("return") in COMPARABLE_RETURN_TYPES:
        return (name, rule)
    return None


def _is_written_by_author(name: str, value: Any) -> bool:
    """False for the attributes that Python adds to every class, such as ``__module__``."""
    return not name.startswith("__") or isinstance(value, FunctionType)


def _is_pure(method: Any, class_: type, base: type, callers: tuple[Any, ...] = ()) -> bool:
    """Calls on ``self`` are looked up in ``class_``, and calls on ``super()`` in ``base``."""
    if method in callers:  # recursion: the outer call checks this body
        return True
    body = _body_of(method)
    if not body:
        return False
    for node in (node for statement in body for node in ast.walk(statement)):
        if not isinstance(node, PURE_NODES):
            return False
        if isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load):
            return False
        if isinstance(node, ast.Call) and not _is_pure_call(node.func, method, class_, base, callers):
            return False
    return True


def _body_of(function: Any) -> list[ast.stmt]:
    """The statements of a plain method, without its docstring; empty for anything else."""
    if not isinstance(function, FunctionType):
        return []
    try:
        method = ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]
    except (OSError, SyntaxError):
        return []
    if not isinstance(method, ast.FunctionDef) or method.decorator_list:
        return []
    return method.body[1:] if ast.get_docstring(method) is not None else method.body


def _is_pure_call(called: ast.expr, caller: FunctionType, class_: type, base: type, callers: tuple[Any, ...]) -> bool:
    """Whether the expression ``called`` names a pure function. Whatever cannot be resolved counts as impure."""
    if isinstance(called, ast.Name):
        return called.id == "super" or (called.id in BUILTINS and called.id not in caller.__globals__)
    if not isinstance(called, ast.Attribute):
        return False
    if called.attr in MAPPING_READERS:
        return True
    of_super = isinstance(called.value, ast.Call) and ast.unparse(called.value) == "super()"
    if of_super or ast.unparse(called.value) == "self":
        method = inspect.getattr_static(base if of_super else class_, called.attr, None)
        return _is_pure(method, class_, base, (*callers, caller))
    # A call into another component of the node, such as `self.quorums.voters()` or `self.local.members().at(slot)`.
    root, *path = ast.unparse(called.value).removesuffix("()").split(".")
    part = _CLASS_OF_FIELD.get(path[-1]) if root == "self" else None
    if part is None:
        return False
    method = inspect.getattr_static(part, called.attr, None)
    return _is_pure(method, part, part, (*callers, caller))
