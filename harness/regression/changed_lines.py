"""Finds the Python statements that a change affects, and compiles probes into them.

Versions are compared by their syntax trees, so comments, docstrings and layout are no change. A probe is one assignment
before a statement; all other code runs at full speed, and line numbers stay as they are.
"""

import ast
import difflib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

_BLOCKS = ("body", "orelse", "finalbody", "handlers", "cases")
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_HITS = "_gate_hits"


class Line(msgspec.Struct, frozen=True, order=True):
    """The first line of a statement inside a function."""

    path: str
    number: int
    function: str
    changed: bool = True
    """If false, it is only a branch of a changed function. Runs that take it are preferred too."""


class _Statement(NamedTuple):
    node: ast.stmt
    scope: str
    """The qualified name of the enclosing function or class."""
    in_function: bool
    block: tuple[str, ...]
    """The path from the module to its block, such as the second `except` clause in the body of a function."""
    starts_block: bool

    @property
    def key(self) -> tuple[str, tuple[str, ...], str]:
        return self.scope, self.block, _header_text(self.node)


def same_code(old: str, new: str) -> bool:
    """Whether two versions of a module differ only in comments, docstrings and layout."""
    try:
        return _tree_without_docstrings(old) == _tree_without_docstrings(new)
    except SyntaxError, ValueError:
        return False


def _tree_without_docstrings(text: str) -> str:
    module = ast.parse(text.encode(errors="surrogateescape"))  # only in bytes does Python heed a declared encoding
    for parent in ast.walk(module):
        for _, children in ast.iter_fields(parent):
            if isinstance(children, list):
                children[:] = [child for child in children if not is_docstring(child)]
    return ast.dump(module)


def affected_lines(old: Mapping[str, str], new: Mapping[str, str]) -> list[Line]:
    """``old`` maps each changed file to its earlier text, and ``new`` every file of the program to its current text.

    A removed statement counts as a change of its neighbour. A changed constant or field counts as a change of the
    statements that use its name.
    """
    program = {path: _statements_if_valid(text) for path, text in new.items() if path in old}
    lines: set[Line] = set()
    names: set[str] = set()
    for path, text in old.items():
        statements = program.get(path, [])
        changed = list(_changed(_statements_if_valid(text), statements))
        lines.update(_line(path, one) for one in changed if one.in_function)
        for one in changed:
            if not one.in_function:
                names.update(_assigned_names(one.node))
                lines.update(_line(path, entry) for entry in _entry_of(one, statements))
    if names:
        program |= {path: _statements_if_valid(text) for path, text in new.items() if path not in old}
        names = _with_derived_names(names, program)
        for path, statements in program.items():
            lines.update(_line(path, one) for one in statements if one.in_function and names & _used_names(one.node))
    return sorted(lines | set(_branches(lines, program)))


def is_confined_to_functions(old: str, new: str) -> bool:
    """Whether a run that enters no changed function does the same in both versions of a module.

    Functions, imports and constants may have been added, because only changed statements can use them.
    """
    try:
        before = [one.key for one in _statements(old) if not one.in_function]
        after = [one for one in _statements(new) if not one.in_function]
        nested_before = _bodies(_statements(old))
        nested_after = _bodies(_statements(new))
    except SyntaxError, ValueError:
        return False
    kept = [one.key for one in after if one.key in before or not _is_inert(one, before_text=old)]
    probed = {line.function for line in affected_lines({"": old}, {"": new})}
    edited = {function for function, body in nested_after.items() if nested_before.get(function) != body}
    return kept == before and edited <= probed


def _bodies(statements: Sequence[_Statement]) -> dict[str, list[object]]:
    bodies: dict[str, list[object]] = {}
    for one in statements:
        if one.in_function:
            bodies.setdefault(one.scope, []).append(one.key)
    return bodies


def _is_inert(added: _Statement, before_text: str) -> bool:
    """Whether a new statement outside functions leaves the old code alone."""
    node = added.node
    if isinstance(node, _FUNCTIONS):
        return not node.decorator_list
    if added.scope:
        return False  # a new field changes how its class is encoded or compared
    if isinstance(node, ast.Import | ast.ImportFrom):
        names = {alias.asname or alias.name for alias in node.names}
    elif isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant):
        names = _assigned_names(node)
    else:
        return False
    return bool(names) and not any(name in before_text for name in names)


def with_probes(text: str, indexes: Mapping[int, int], hits_module: str) -> ast.Module:
    """The module with ``HITS[index] = 1`` before the statement at each line number in ``indexes``.

    ``hits_module`` names the module that defines ``HITS``.
    """
    module = ast.parse(text)
    for parent in list(ast.walk(module)):
        for field in ("body", "orelse", "finalbody"):
            block = getattr(parent, field, None)
            if isinstance(block, list):
                setattr(parent, field, list(_probed(block, indexes)))
    insert_preamble(module, f"from {hits_module} import HITS as {_HITS}")
    return module


def insert_preamble(module: ast.Module, code: str) -> None:
    """Insert code at the top, after what must come first."""
    first = [node for node in module.body if is_docstring(node) or getattr(node, "module", "") == "__future__"]
    position = next((index for index, node in enumerate(module.body) if node not in first), len(module.body))
    module.body[position:position] = ast.parse(code).body


def _probed(block: Sequence[ast.stmt], indexes: Mapping[int, int]) -> Iterator[ast.stmt]:
    for node in block:
        if node.lineno in indexes and not is_docstring(node):
            (probe,) = ast.parse(f"{_HITS}[{indexes[node.lineno]}] = 1").body
            yield ast.increment_lineno(probe, node.lineno - 1)
        yield node


def _changed(old: Sequence[_Statement], new: Sequence[_Statement]) -> Iterator[_Statement]:
    matcher = difflib.SequenceMatcher(None, [one.key for one in old], [one.key for one in new], autojunk=False)
    for edit, old_start, _, start, end in matcher.get_opcodes():
        if edit == "delete":
            yield from _neighbour(old[old_start], new[:start], new[start:])
        elif edit != "equal":
            yield from new[start:end]


def _neighbour(removed: _Statement, before: Sequence[_Statement], after: Sequence[_Statement]) -> list[_Statement]:
    """The statement of the same function that stands for a removed one, if any is left."""
    following = [one for one in after[:1] if one.scope == removed.scope and one.in_function]
    preceding = [one for one in before if one.scope == removed.scope and one.in_function]
    return sorted([*following, *preceding[-1:]], key=lambda one: one.block != removed.block)[:1]


def _with_derived_names(names: set[str], program: Mapping[str, Sequence[_Statement]]) -> set[str]:
    """Add the constants and fields that are defined in terms of these."""
    definitions = [one.node for statements in program.values() for one in statements if not one.in_function]
    while True:
        derived = {name for node in definitions if names & _used_names(node) for name in _assigned_names(node)}
        if derived <= names:
            return names
        names = names | derived


def _entry_of(definition: _Statement, statements: Sequence[_Statement]) -> list[_Statement]:
    """The first statement of a function, which stands for its signature."""
    if not isinstance(definition.node, _FUNCTIONS):
        return []
    return [one for one in statements if one.node in definition.node.body][:1]


def _branches(lines: set[Line], program: Mapping[str, Sequence[_Statement]]) -> Iterator[Line]:
    functions = {(line.path, line.function) for line in lines}
    for path, statements in program.items():
        for one in statements:
            if one.starts_block and (path, one.scope) in functions and _line(path, one) not in lines:
                yield Line(path, one.node.lineno, one.scope, changed=False)


def _line(path: str, statement: _Statement) -> Line:
    return Line(path, statement.node.lineno, statement.scope)


def _assigned_names(node: ast.stmt) -> set[str]:
    names = (part for part in _header_nodes(node) if isinstance(part, ast.Name))
    return {name.id for name in names if isinstance(name.ctx, ast.Store)}


def _used_names(node: ast.stmt) -> set[str]:
    parts = list(_header_nodes(node))
    variables = {part.id for part in parts if isinstance(part, ast.Name)}
    return variables | {part.attr for part in parts if isinstance(part, ast.Attribute)}


def _header_nodes(node: ast.stmt) -> Iterator[ast.AST]:
    for part in _header(node):
        if isinstance(part, ast.AST):
            yield from ast.walk(part)


def _header_text(node: ast.AST) -> str:
    parts = [ast.dump(part) if isinstance(part, ast.AST) else repr(part) for part in _header(node)]
    return f"{type(node).__name__}{parts}"


def _header(node: ast.AST) -> Iterator[object]:
    """The parts of a statement, without the statements that are nested in it."""
    for field, value in ast.iter_fields(node):
        yield field
        if field in ("handlers", "cases"):
            for clause in value:
                yield from _header(clause)
        elif field in _BLOCKS:
            yield sum(not is_docstring(one) for one in value) > 0
        elif isinstance(value, list):
            yield from value
        else:
            yield value


def _statements_if_valid(text: str) -> list[_Statement]:
    """Invalid code has no statements. Importing it will report the error."""
    try:
        return _statements(text)
    except SyntaxError, ValueError:
        return []


def _statements(text: str) -> list[_Statement]:
    return list(_nested(ast.parse(text), scope="", in_function=False, path=()))


def _nested(parent: ast.AST, scope: str, in_function: bool, path: tuple[str, ...]) -> Iterator[_Statement]:
    """The statements below ``parent``, in the order of the source."""
    if isinstance(parent, (*_FUNCTIONS, ast.ClassDef)):
        scope = f"{scope}.{parent.name}" if scope else parent.name
        in_function = in_function or isinstance(parent, _FUNCTIONS)
    for field in ("body", "handlers", "cases", "orelse", "finalbody"):
        block = [node for node in getattr(parent, field, ()) if not is_docstring(node)]
        clauses: Counter[str] = Counter()
        for node in block:
            place = (*path, field)
            if isinstance(node, ast.stmt):
                yield _Statement(node, scope, in_function, place, starts_block=in_function and node is block[0])
            else:  # a clause is known by its header, so that adding one does not change the later ones
                header = _header_text(node)
                clauses[header] += 1
                place = (*place, header, str(clauses[header]))
            yield from _nested(node, scope, in_function, place)


def is_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str)
