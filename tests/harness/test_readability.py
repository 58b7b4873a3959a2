"""Rejects two kinds of dense code for which ruff has no rule."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = ("harness", "nemesis", "paxos_impl", "reports", "benchmarks", "tools")


def suspect_nodes(source):
    """All nodes, except those of expressions whose lines have no `else`. Visiting these would take most of the time."""
    lines = source.split("\n")
    pending = [ast.parse(source)]
    while pending:
        node = pending.pop()
        if not isinstance(node, ast.expr):
            yield node
            pending += ast.iter_child_nodes(node)
        elif "else" in "".join(lines[node.lineno - 1 : node.end_lineno]):
            yield from ast.walk(node)


def dense_code(source):
    for node in suspect_nodes(source):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.IfExp | ast.BoolOp):
            yield f"{node.lineno}: a conditional expression is used as a statement"
        elif isinstance(node, ast.IfExp) and sum(isinstance(part, ast.IfExp) for part in ast.walk(node)) > 1:
            yield f"{node.lineno}: conditional expressions are nested"


@pytest.mark.parametrize(
    ("code", "rejected"),
    [
        ("x = a if b else c if d else e", True),
        ("x = f(a if b else c) if d else e", True),
        ("def f():\n    return g(\n        x=a if b else c if d else e,\n    )", True),
        ("f() if a else g()", True),
        ("a and f()", True),
        ("f(a if b else c, d if e else g)", False),
    ],
)
def test_dense_code_is_recognised(code, rejected):
    assert any(dense_code(code)) == rejected


@pytest.mark.slow
def test_conditional_expressions_are_neither_nested_nor_statements():
    paths = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    assert paths
    found = [f"{path}:{problem}" for path in paths for problem in dense_code(path.read_text())]
    assert not found, "use an `if` statement, or name the inner value"
