"""Finds planted bugs whose effect can be seen by calling the correct method again.

This bug changes one answer, and nothing else::

    class PromisesAnything(Acceptor):
        def may_promise(self, ballot):
            return True

After each call of the override, the kill matrix calls ``Acceptor.may_promise`` too, and counts how often the answers
differ. That is safe only if both methods are *pure*: they, and all that they call, only read, compare and return.
Purity is decided from the source, and whatever is not understood counts as impure.
"""

import ast
import functools
import inspect
import textwrap
from collections.abc import Callable
from types import FunctionType
from typing import Any, NamedTuple, get_type_hints

from paxos_impl.parts import CORRECT
from paxos_impl.timing.adaptive import Adaptive
from paxos_impl.timing.adaptive_election import AdaptiveElection
from paxos_impl.timing.adaptive_proposals import AdaptiveProposals
from paxos_impl.timing.adaptive_proposer import AdaptiveProposer
from paxos_impl.timing.fixed import Fixed, FixedElection, FixedProposals, FixedProposer
from paxos_impl.timing.slow_links import SlowLinks
from paxos_impl.timing.slow_work import SlowWork
from paxos_impl.timing.sync_times import SyncTimes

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
_CLASS_OF_FIELD = {
    **vars(CORRECT),
    "local": CORRECT.replica,
    "syncs": SyncTimes,
    "slow_work": SlowWork,
    "slow_links": SlowLinks,
}
"""A node's components use the field names of ``Parts`` and ``Context`` for each other, and ``local`` for their replica."""
_TIMINGS = (
    Fixed,
    FixedProposer,
    FixedElection,
    FixedProposals,
    Adaptive,
    AdaptiveProposer,
    AdaptiveElection,
    AdaptiveProposals,
)
"""A field named ``timing`` may hold any of these."""


class _Scope(NamedTuple):
    """Where the calls of a method lead."""

    self_class: type
    super_class: type
    callers: tuple[Any, ...] = ()
    """The methods whose purity is being decided, and depends on this one."""


@functools.cache
def pure_rule(class_: type, base: type) -> tuple[str, Callable[..., Any]] | None:
    """(name, correct method) of the bug's only override, if both are pure and return a bool or number.

    Otherwise None.
    """
    if class_.__bases__ != (base,) or type(class_) is not type(base):
        return None
    own = {name: value for name, value in vars(class_).items() if _is_written_by_author(name, value)}
    if len(own) != 1:  # a second method could change the state that the correct one reads
        return None
    ((name, override),) = own.items()
    rule: Any = inspect.getattr_static(base, name, None)
    if not _is_pure(override, _Scope(class_, base)) or not _is_pure(rule, _Scope(base, base)):
        return None
    if get_type_hints(rule).get("return") not in COMPARABLE_RETURN_TYPES:
        return None
    return name, rule


def _is_written_by_author(name: str, value: Any) -> bool:
    """False for the attributes that Python adds to every class, such as ``__module__``."""
    return not name.startswith("__") or isinstance(value, FunctionType)


def _is_pure(method: Any, scope: _Scope) -> bool:
    if method in scope.callers:  # recursion: the outer call checks this body
        return True
    body = _body_of(method)
    if not body:
        return False
    inside = scope._replace(callers=(*scope.callers, method))
    return all(_is_pure_node(node, inside) for statement in body for node in ast.walk(statement))


def _is_pure_node(node: ast.AST, scope: _Scope) -> bool:
    if isinstance(node, ast.Attribute | ast.Subscript):
        return isinstance(node.ctx, ast.Load)  # only local names may be assigned
    if isinstance(node, ast.Call):
        return _is_pure_call(node.func, scope)
    return isinstance(node, PURE_NODES)


def _body_of(function: Any) -> list[ast.stmt]:
    """The statements of a plain method, without its docstring; empty for anything else."""
    if not isinstance(function, FunctionType):
        return []
    try:
        method = ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]
    except OSError, SyntaxError:
        return []
    if not isinstance(method, ast.FunctionDef) or method.decorator_list:
        return []
    return method.body[1:] if ast.get_docstring(method) is not None else method.body


def _is_pure_call(called: ast.expr, scope: _Scope) -> bool:
    if isinstance(called, ast.Name):
        is_shadowed = called.id in scope.callers[-1].__globals__
        return called.id == "super" or (called.id in BUILTINS and not is_shadowed)
    if not isinstance(called, ast.Attribute):
        return False
    if called.attr in MAPPING_READERS:
        return True
    receiver = ast.unparse(called.value)
    if receiver in ("self.timing", "self.context.timing"):
        return _is_pure_in_every_timing(called.attr, scope)
    if receiver == "self":
        owner = scope.self_class
    elif receiver == "super()":
        owner = scope.super_class
    elif component := _component_class(receiver):
        owner = component
        scope = _Scope(component, component, scope.callers)
    else:
        return False
    return _is_pure(inspect.getattr_static(owner, called.attr, None), scope)


def _is_pure_in_every_timing(name: str, scope: _Scope) -> bool:
    owners = [timing for timing in _TIMINGS if hasattr(timing, name)]
    return bool(owners) and all(_is_pure(getattr(one, name), _Scope(one, one, scope.callers)) for one in owners)


def _component_class(receiver: str) -> type | None:
    """The class of another component of the node, such as ``self.quorums`` or ``self.local.members()``."""
    root, *path = receiver.removesuffix("()").split(".")
    if root != "self" or not path:
        return None
    return _CLASS_OF_FIELD.get(path[-1])
