"""Generates small edits of a source file: one comparison, condition, operand or statement at a time."""

import ast
import copy
import difflib
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

_COMPARISONS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Lt: (ast.LtE,),
    ast.LtE: (ast.Lt,),
    ast.Gt: (ast.GtE,),
    ast.GtE: (ast.Gt,),
    ast.Eq: (ast.LtE, ast.GtE),
    ast.NotEq: (ast.Lt, ast.Gt),
}
_OPPOSITE_CALLS = {"min": "max", "max": "min", "any": "all", "all": "any", "sorted": "list", "reversed": "list"}
_CONSTRUCTORS = ("__init__", "__post_init__")
"""Nearly every edit there ends the first run with an exception, which would flatter the score."""

Node = ast.expr | ast.stmt


@dataclass(frozen=True)
class Mutant:
    path: str
    function: str
    edit: str
    """``old => new``, which identifies the mutant within its function even if lines move."""
    lines: range
    """The lines of the statement that holds the edit."""
    original: str
    source: str

    @property
    def name(self) -> str:
        """Begins with the class, or else with the module, since many modules have a function such as ``check``."""
        module = "" if "." in self.function else f"{Path(self.path).stem}."
        return f"{module}{self.function}: {self.edit}"

    def patch(self) -> str:
        before = self.original.splitlines(keepends=True)
        after = self.source.splitlines(keepends=True)
        return "".join(difflib.unified_diff(before, after, f"a/{self.path}", f"b/{self.path}"))


def mutants_of(path: str, source: str, off_by_one: bool = False) -> Iterator[Mutant]:
    """``off_by_one`` also adds 1 to each use of a counter, and subtracts 1 from it."""
    module = ast.parse(source)
    counters = _counters(module) if off_by_one else set()
    for name, function in functions_in(module):
        seen: Counter[str] = Counter()
        for statement, node in _nodes_in(function, function):
            lines = range(statement.lineno, (statement.end_lineno or statement.lineno) + 1)
            for old, new in (*_edits(node), *_shifts(node, counters)):
                edit = f"{ast.unparse(old)} => {ast.unparse(new)}"
                seen[edit] += 1
                if seen[edit] > 1:
                    edit += f" #{seen[edit]}"
                yield Mutant(path, name, edit, lines, source, _replaced(source, old, new))


def functions_in(scope: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[str, ast.FunctionDef]]:
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            yield from functions_in(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef) and node.name not in _CONSTRUCTORS:
            yield prefix + node.name, node


def _nodes_in(parent: ast.AST, statement: ast.stmt) -> Iterator[tuple[ast.stmt, ast.AST]]:
    """Each node with its statement. Signatures, texts and traces are left out, since they decide nothing."""
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, (ast.arguments, ast.JoinedStr)) or _is_trace(node):
            continue
        inner = node if isinstance(node, ast.stmt) else statement
        yield inner, node
        yield from _nodes_in(node, inner)


def _is_trace(node: ast.AST) -> bool:
    match node:
        case ast.Expr(ast.Call(ast.Attribute(attr="trace"))):
            return True
    return False


def _edits(node: ast.AST) -> Iterator[tuple[Node, Node]]:
    for condition in _conditions(node):
        yield condition, ast.Constant(True)
        yield condition, ast.Constant(False)
    if isinstance(node, ast.stmt) and _has_effect(node):
        yield node, ast.Pass()
    match node:
        case ast.If(body=[_, *_, ast.Return(None) as early_return]):
            yield early_return, ast.Pass()
    if isinstance(node, ast.expr):
        for variant in _variants(node):
            yield node, variant


def _counters(module: ast.Module) -> set[str]:
    """The variables and attributes that the module compares by order, or uses in a sum. Constants are left out."""
    operands: list[ast.expr] = []
    for node in ast.walk(module):
        match node:
            case ast.Compare(left, [ast.Lt() | ast.LtE() | ast.Gt() | ast.GtE(), *_], others):
                operands += [left, *others]
            case ast.BinOp(left, ast.Add() | ast.Sub(), right):
                operands += [left, right]
    return {name for name in map(_name_read, operands) if name and not name.isupper()}


def _name_read(node: ast.AST) -> str:
    match node:
        case ast.Name(name, ast.Load()) | ast.Attribute(_, name, ast.Load()):
            return name
    return ""


def _shifts(node: ast.AST, counters: set[str]) -> Iterator[tuple[Node, Node]]:
    if isinstance(node, ast.expr) and _name_read(node) in counters:
        yield node, ast.BinOp(node, ast.Add(), ast.Constant(1))
        yield node, ast.BinOp(node, ast.Sub(), ast.Constant(1))


def _conditions(node: ast.AST) -> list[ast.expr]:
    match node:
        case ast.If(test) | ast.IfExp(test) | ast.Return(ast.Compare() | ast.UnaryOp(ast.Not()) as test):
            return [test]
        case ast.comprehension(ifs=conditions):
            return conditions
    return []


def _has_effect(statement: ast.stmt) -> bool:
    """Whether it does more than bind a local name, without which the next line would only raise an error."""
    match statement:
        case ast.Assign(targets):
            return any(isinstance(node, (ast.Attribute, ast.Subscript)) for node in ast.walk(targets[0]))
        case ast.Expr(ast.Call()) | ast.AugAssign() | ast.Delete() | ast.Raise():
            return True
    return False


def _variants(node: ast.expr) -> Iterator[ast.expr]:
    match node:
        case ast.Compare() if not _compares_with_label(node):
            yield from _other_comparisons(node)
        case ast.BoolOp(operator, values):
            for dropped in values:
                rest = [value for value in values if value is not dropped]
                yield rest[0] if len(rest) == 1 else ast.BoolOp(operator, rest)
        case ast.BinOp(left, ast.Add() | ast.Sub() as operator, right):
            yield left
            if isinstance(right, ast.Constant) and isinstance(right.value, int):
                yield ast.BinOp(left, operator, ast.Constant(right.value + 1))
        case ast.Constant(bool(value)):
            yield ast.Constant(not value)
        case ast.Call(ast.Name("min" | "max"), [first, second]):
            yield from (kept for kept in (first, second) if not isinstance(kept, ast.Starred))
        case ast.Call(ast.Name(name), arguments, keywords) if name in _OPPOSITE_CALLS:
            yield ast.Call(ast.Name(_OPPOSITE_CALLS[name]), arguments, [] if name == "sorted" else keywords)


def _compares_with_label(node: ast.Compare) -> bool:
    """Nobody would write ``state <= LEADING``."""
    match node:
        case ast.Compare(_, [ast.Eq() | ast.NotEq()], [ast.Name(name)]):
            return name.isupper()
        case ast.Compare(_, [ast.Eq() | ast.NotEq()], [ast.Constant(str())]):
            return True
    return False


def _other_comparisons(node: ast.Compare) -> Iterator[ast.Compare]:
    for index, operator in enumerate(node.ops):
        for other in _COMPARISONS.get(type(operator), ()):
            changed = copy.deepcopy(node)
            changed.ops[index] = other()
            yield changed


def _replaced(source: str, old: Node, new: Node) -> str:
    assert old.end_lineno is not None
    lines = source.encode().splitlines(keepends=True)  # columns count bytes
    before = b"".join(lines[: old.lineno - 1]) + lines[old.lineno - 1][: old.col_offset]
    after = lines[old.end_lineno - 1][old.end_col_offset :] + b"".join(lines[old.end_lineno :])
    text = ast.unparse(new) if isinstance(new, ast.stmt) else f"({ast.unparse(new)})"
    return before.decode() + text + after.decode()
