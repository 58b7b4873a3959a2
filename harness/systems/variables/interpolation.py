"""Compose's variable syntax.

The forms are ``$NAME``, ``${NAME}``, ``${NAME:-default}``, ``${NAME:+other}``, ``${NAME:?error}``, ``$$``.
"""

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

Lookup = Callable[[str], str | None]
DEPTH_MAX = 32
LENGTH_MAX = 1 << 20
_START = re.compile(r"\$(\$|\{|[A-Za-z_]\w*)", re.ASCII)
_BRACED = re.compile(r"([A-Za-z_]\w*)(?:(:?[-+?])(.*))?", re.ASCII | re.DOTALL)
_BRACE = re.compile(r"[{}]")


class Reference(NamedTuple):
    start: int
    end: int
    name: str
    """The variable, or "$" for an escaped dollar sign."""
    operator: str = ""
    operand: str = ""


def references(template: str) -> Iterator[Reference]:
    """Yield the outermost references. Raises ValueError."""
    position = 0
    while found := _START.search(template, position):
        if found[1] != "{":
            position = found.end()
            yield Reference(found.start(), position, found[1])
            continue
        position = _after_closing_brace(template, found.end())
        braced = _BRACED.fullmatch(template, found.end(), position - 1)
        if braced is None:
            raise ValueError("${…} must hold a name, as in ${NAME} or ${NAME:-default}; write $$ for a dollar sign")
        yield Reference(found.start(), position, *braced.groups(""))


def _after_closing_brace(template: str, start: int) -> int:
    depth = 1
    for brace in _BRACE.finditer(template, start):
        depth += 1 if brace[0] == "{" else -1
        if depth == 0:
            return brace.end()
        if depth > DEPTH_MAX:
            raise ValueError(f"variables are nested more deeply than the limit of {DEPTH_MAX}")
    raise ValueError("${ has no closing brace; write $$ for a dollar sign")


def variable_names(template: str) -> list[str]:
    return [reference.name for reference in references(template) if reference.name != "$"]


def interpolate(template: str, lookup: Lookup, on_unset: Callable[[str], None]) -> str:
    """Expand the template. ``on_unset`` gets each variable that has neither a value nor a default.

    Raises ValueError.
    """
    pieces = []
    position = length = 0
    for reference in references(template):
        value = _value(reference, lookup, on_unset)
        length += len(value)
        if length > LENGTH_MAX:
            raise ValueError(f"a value expands to more than the limit of {LENGTH_MAX >> 20} MB")
        pieces += [template[position : reference.start], value]
        position = reference.end
    return "".join(pieces) + template[position:]


def _value(reference: Reference, lookup: Lookup, on_unset: Callable[[str], None]) -> str:
    if reference.name == "$":
        return "$"
    value = lookup(reference.name)
    is_set = bool(value) if reference.operator.startswith(":") else value is not None
    operator = reference.operator.lstrip(":")
    if operator == "+":
        return interpolate(reference.operand, lookup, on_unset) if is_set else ""
    if is_set:
        return value or ""
    if operator == "-":
        return interpolate(reference.operand, lookup, on_unset)
    if operator == "?":
        advice = reference.operand or "set it in your shell or in .env"
        raise ValueError(f"the required variable {reference.name} has no value: {advice}")
    on_unset(reference.name)
    return ""


def split_template(template: str, separator: str) -> list[str]:
    """Split at a character, except inside a reference."""
    inside = {index for reference in references(template) for index in range(reference.start, reference.end)}
    cuts = [index for index, letter in enumerate(template) if letter == separator and index not in inside]
    return [template[start + 1 : end] for start, end in zip([-1, *cuts], [*cuts, len(template)], strict=True)]


def escaped(text: str) -> str:
    """The template that expands to ``text``."""
    return text.replace("$", "$$")
