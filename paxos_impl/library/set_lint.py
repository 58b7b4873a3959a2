"""Finds commands whose source plainly depends on the order of a set, before they can make replicas differ."""

import ast
import inspect
import warnings
from collections.abc import Callable
from typing import Any

from paxos_impl.errors import SetupError
from paxos_impl.state_machine import StateMachine, has_typed_commands

_SET_METHODS = ("copy", "difference", "intersection", "symmetric_difference", "union")


def check_set_order(machine: StateMachine) -> None:
    """Raises SetupError. A machine with its own ``apply`` gets a warning instead, because earlier releases ran it."""
    kind = type(machine)
    attributes = {f"self.{name}" for name, value in vars(machine).items() if isinstance(value, (set, frozenset))}
    for name, function in inspect.getmembers_static(kind, inspect.isfunction):
        if name.startswith("_") or name in ("snapshot", "restore") or function.__module__.startswith("paxos_impl."):
            continue
        if use := _first_use(function, attributes):
            problem = (
                f"{kind.__name__}.{name} depends on the order of a set in `{use}`. That order differs between "
                "machines and after a restart; use sorted() or min()"
            )
            if has_typed_commands(kind):
                raise SetupError(problem)
            code = function.__code__
            warnings.warn_explicit(problem, RuntimeWarning, code.co_filename, code.co_firstlineno)


def _first_use(function: Callable[..., Any], attributes: set[str]) -> str | None:
    try:
        source = inspect.getsource(function)
        nodes = list(ast.walk(ast.parse(f"if True:\n{source}" if source[0].isspace() else source)))
    except (OSError, SyntaxError):
        return None
    sets = attributes | _local_sets(nodes, attributes)
    for node in nodes:
        if _is_set(_ordered_source(node), sets):
            return ast.unparse(node)
    return None


def _local_sets(nodes: list[ast.AST], attributes: set[str]) -> set[str]:
    """The variables that are only ever given a set."""
    stores = [node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]
    sets = set()
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(name)], value) if stores.count(name) == 1 and _is_set(value, attributes):
                sets.add(name)
            case ast.arg(name, ast.Subscript(ast.Name("set" | "frozenset"))) if name not in stores:
                sets.add(name)
    return sets


def _ordered_source(node: ast.AST) -> ast.AST | None:
    """The collection whose order this code exposes. A list in a local variable may still be sorted, so it does not count."""
    match node:
        case ast.Call(ast.Attribute(source, "pop"), []) | ast.Call(ast.Attribute(ast.Constant(), "join"), [source]):
            return source
        case ast.Call(ast.Name("next"), [ast.Call(ast.Name("iter"), [source]), *_]):
            return source
        case ast.Return(value) | ast.Subscript(value):
            return _listed(value)
    return None


def _listed(node: ast.AST | None) -> ast.AST | None:
    match node:
        case ast.Call(ast.Name("list" | "tuple"), [source]) | ast.List([ast.Starred(source)]):
            return source
        case ast.ListComp(_, [ast.comprehension(_, source), *_]):
            return source
    return None


def _is_set(node: ast.AST | None, sets: set[str]) -> bool:
    match node:
        case ast.Set() | ast.SetComp() | ast.Call(ast.Name("set" | "frozenset")):
            return True
        case ast.BinOp(left):
            return _is_set(left, sets)
        case ast.Call(ast.Attribute(owner, method)) if method in _SET_METHODS:
            return _is_set(owner, sets)
        case ast.Name() | ast.Attribute():
            return ast.unparse(node) in sets
    return False
