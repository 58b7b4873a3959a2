"""Compiles counters of work into Python code. They are exact, and cost far less than tracing.

One unit of work is a statement, a turn of a comprehension, a call of a lambda, or four elements that a built-in
function such as ``min`` or the operator ``in`` goes through.
"""

import ast
from collections.abc import Iterator, Sequence

from harness.regression.changed_lines import insert_preamble, is_docstring

SCANNING = frozenset({"all", "any", "dict", "frozenset", "list", "max", "min", "set", "sorted", "sum", "tuple"})
_SIMPLE = (ast.Assign, ast.AnnAssign, ast.AugAssign, ast.Expr, ast.Delete, ast.Assert, ast.Pass)


def with_counters(text: str, path: str, runtime: str) -> ast.Module:
    """``runtime`` names the module that has ``counters_for``."""
    counting = _Counting()
    module = counting.visit(ast.parse(text))
    names = [f"{function} in {path}" for function in counting.functions]
    preamble = (
        f"from {runtime} import counters_for as _gate_for\n_gate_work, _gate_scan, _gate_in = _gate_for({names!r})"
    )
    insert_preamble(module, preamble)
    instrumented: ast.Module = ast.fix_missing_locations(module)
    return instrumented


class _Counting(ast.NodeTransformer):
    def __init__(self) -> None:
        self.functions: list[str] = []
        self._scope: list[str] = []
        self._index: int | None = None
        """The counter of the current function; None outside functions."""

    def visit_ClassDef(self, node: ast.ClassDef) -> ast.AST:
        outer = self._index
        self._index = None
        self._scope.append(node.name)
        self.generic_visit(node)
        self._scope.pop()
        self._index = outer
        return node

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        outer = self._index
        self._scope.append(node.name)
        self._index = len(self.functions)
        self.functions.append(".".join(self._scope))
        node.body = list(self._counted([self.visit(statement) for statement in node.body]))
        self._scope.pop()
        self._index = outer
        return node

    def generic_visit(self, node: ast.AST) -> ast.AST:
        super().generic_visit(node)
        if self._index is None:
            return node
        for field in ("body", "orelse", "finalbody"):
            if isinstance(block := getattr(node, field, None), list):
                setattr(node, field, list(self._counted(block)))
        match node:
            case ast.comprehension():
                node.ifs.insert(0, ast.UnaryOp(ast.Not(), self._tick()))
            case ast.Lambda():
                node.body = ast.BoolOp(ast.Or(), [self._tick(), node.body])
            case ast.Call(func=ast.Name(id=name), args=[argument]) if name in SCANNING:
                node.args = [argument if isinstance(argument, ast.Starred) else self._through("_gate_scan", argument)]
            case ast.Compare(
                ops=[ast.In() | ast.NotIn()], comparators=[ast.Attribute() | ast.Name() | ast.Call() as many]
            ):
                node.comparators = [self._through("_gate_in", many)]
        return node

    def _counted(self, block: Sequence[ast.stmt]) -> Iterator[ast.stmt]:
        """Each run of statements that cannot branch gets one counter."""
        run: list[ast.stmt] = []
        for statement in block:
            if is_docstring(statement):
                yield statement
                continue
            run.append(statement)
            if not isinstance(statement, _SIMPLE) or statement is block[-1]:
                counter = ast.Subscript(ast.Name("_gate_work", ast.Load()), ast.Constant(self._index), ast.Store())
                yield ast.copy_location(ast.AugAssign(counter, ast.Add(), ast.Constant(len(run))), run[0])
                yield from run
                run = []
        yield from run

    def _tick(self) -> ast.expr:
        """An expression that counts one unit, and is None."""
        return ast.parse(f"_gate_work.__setitem__({self._index}, _gate_work[{self._index}] + 1)", mode="eval").body

    def _through(self, function: str, collection: ast.expr) -> ast.expr:
        return ast.Call(ast.Name(function, ast.Load()), [ast.Constant(self._index), collection], [])
