"""Each excuse needs a *guilty twin*: a test in which a real bug looks almost like what it excuses, and is reported.

Most are an ``edge`` in ``harness/programs/checks/test_excuses.py``. Any other carries ``@guilty_twin("RULE")``.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

guilty_twin = pytest.mark.guilty_twin


def excuses_with_marked_twins() -> Iterator[str]:
    """It reads the source, because a session collects only some of the tests. Those that CI leaves out do not count."""
    for path in Path(__file__).parent.rglob("test_*.py"):
        text = path.read_text("utf-8")
        if "@guilty_twin(" not in text:
            continue
        for test in ast.parse(text).body:
            if isinstance(test, ast.FunctionDef) and test.name.startswith("test_"):
                yield from _excuses_of(test)


def _excuses_of(test: ast.FunctionDef) -> Iterator[str]:
    left_out = ("pytest.mark.nightly", "pytest.mark.skip", "pytest.mark.xfail")
    if any(ast.unparse(decorator).startswith(left_out) for decorator in test.decorator_list):
        return
    for decorator in test.decorator_list:
        if isinstance(decorator, ast.Call) and ast.unparse(decorator.func) == "guilty_twin":
            yield from map(ast.literal_eval, decorator.args)
