"""Follows one handler line by line, and notes the conditions that it evaluates and the values that it returns."""

import ast
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import FrameType
from typing import Any

from harness.paxos.explaining.source import frame_at, is_tested, statements
from harness.record.explanation import Frame

MAX_BRANCHES = 20_000
MAX_VALUE_CHARACTERS = 40
_PLAIN = (bool, int, float, str, tuple, list, set, frozenset, dict, type(None))
_MISSING = sentinel("_MISSING")


@dataclass(eq=False)
class Branch:
    """The test of an ``if`` or ``while``, or a truth value that a function computed and returned."""

    frame: Frame
    condition: str
    values: dict[str, str]
    """The variables in the condition, as far as their values are short."""
    only_calls: bool
    """Whether the condition is just one call, perhaps negated."""
    outcome: bool = False
    is_returned: bool = False
    inner: Branch | None = None
    """The last branch in the functions that the condition called."""
    is_in_gate: bool = False
    """Whether the send barrier or its hooks have evaluated it, for a message that was already made."""
    gives_up: bool = False
    """Whether it led straight to a bare ``return``, a ``break`` or a ``continue``."""

    def chain(self) -> list[Branch]:
        """This branch and the inner ones, down to the one that says most: a mere call leaves that to the callee."""
        inner = self.inner
        if inner is None or not self.only_calls:
            return [self]
        repeats_values = bool(inner.values) and set(inner.values.values()) <= set(self.values.values())
        return [self] if repeats_values and inner.inner is None else [self, *inner.chain()]


@dataclass
class Path:
    """What one handler did, in order."""

    branches: list[Branch] = field(default_factory=list)
    returned: list[tuple[Frame, Any]] = field(default_factory=list)

    def origin_of(self, value: object) -> Frame | None:
        """The first ``return`` of this very object."""
        return next((frame for frame, result in self.returned if result is value), None)


@contextmanager
def following(path: Path) -> Iterator[None]:
    """Fill ``path`` with what the code under test does meanwhile."""

    def on_call(frame: FrameType, _event: str, _argument: Any) -> Any:
        has_room = len(path.branches) + len(path.returned) < MAX_BRANCHES
        return _Call(path).on_event if has_room and is_tested(frame.f_code) else None

    before = sys.gettrace()
    sys.settrace(on_call)
    try:
        yield
    finally:
        sys.settrace(before)


def _is_in_gate(frame: FrameType | None) -> bool:
    while frame is not None and is_tested(frame.f_code):
        if frame.f_code.co_qualname.startswith("Gate."):
            return True
        frame = frame.f_back
    return False


class _Call:
    """Follows one call of a function."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._open: tuple[ast.stmt, Branch] | None = None
        """The statement whose condition is being evaluated."""
        self._branches_before = 0

    def on_event(self, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line":
            self._on_line(frame)
        elif event == "return":
            self._on_return(frame, argument)
        elif event == "exception":
            self._open = None
        return self.on_event

    def _on_line(self, frame: FrameType) -> None:
        here = frame_at(frame.f_code, frame.f_lineno)
        statement = statements(here.file).get(here.line)
        if self._open is not None:
            tested, branch = self._open
            if statement is tested:
                return  # the condition spans several lines
            if isinstance(tested, ast.If | ast.While):
                branch.gives_up = _gives_up(statement)
                self._close(branch, outcome=statement is tested.body[0])
            self._open = None
        condition = _condition_of(statement)
        is_comprehension = frame.f_code.co_name.startswith("<")
        if statement is not None and condition is not None and not is_comprehension:
            operand = condition.operand if isinstance(condition, ast.UnaryOp) else condition
            branch = Branch(here, ast.unparse(condition), _values(condition, frame), isinstance(operand, ast.Call))
            branch.is_in_gate = _is_in_gate(frame)
            self._open = (statement, branch)
            self._branches_before = len(self._path.branches)

    def _on_return(self, frame: FrameType, result: Any) -> None:
        if result is not None:
            self._path.returned.append((frame_at(frame.f_code, frame.f_lineno), result))
        if self._open is None:
            return
        tested, branch = self._open
        if not isinstance(tested, ast.Return):
            self._close(branch, outcome=False)  # the function ends with this ``if``
        elif isinstance(result, bool):
            branch.is_returned = True
            self._close(branch, outcome=result)

    def _close(self, branch: Branch, *, outcome: bool) -> None:
        branches = self._path.branches
        branch.outcome = outcome
        if len(branches) > self._branches_before:
            branch.inner = branches[-1]
        branches.append(branch)


def _condition_of(statement: ast.stmt | None) -> ast.expr | None:
    if isinstance(statement, ast.If | ast.While):
        return statement.test
    if isinstance(statement, ast.Return) and not isinstance(statement.value, ast.Constant):
        return statement.value
    return None


def _gives_up(statement: ast.stmt | None) -> bool:
    is_bare_return = isinstance(statement, ast.Return) and statement.value is None
    return is_bare_return or isinstance(statement, ast.Break | ast.Continue)


def _values(condition: ast.expr, frame: FrameType) -> dict[str, str]:
    values = {}
    for variable in _variables(condition):
        value = _value_of(variable, frame)
        is_small = not isinstance(value, list | tuple | set | frozenset | dict) or len(value) <= MAX_VALUE_CHARACTERS
        if isinstance(value, _PLAIN) and is_small and len(text := repr(value)) <= MAX_VALUE_CHARACTERS:
            values[ast.unparse(variable)] = text
    return values


def _variables(node: ast.AST) -> Iterator[ast.expr]:
    """The names and attributes in an expression. For a call of a method, its object."""
    if isinstance(node, ast.Name | ast.Attribute):
        yield node
        return
    for child in ast.iter_child_nodes(node):
        is_method = isinstance(node, ast.Call) and child is node.func
        if is_method and isinstance(child, ast.Attribute):
            yield from _variables(child.value)
        else:
            yield from _variables(child)


def _value_of(node: ast.expr, frame: FrameType) -> object:
    """Reads only variables and stored attributes. A property is not run, because it could change the replay."""
    if isinstance(node, ast.Name):
        return frame.f_locals.get(node.id, _MISSING)
    if not isinstance(node, ast.Attribute):
        return _MISSING
    owner = _value_of(node.value, frame)
    if owner is _MISSING or isinstance(getattr(type(owner), node.attr, None), property):
        return _MISSING
    return getattr(owner, node.attr, _MISSING)
