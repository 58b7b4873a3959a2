"""How a call of a specified operation appears in a record, and in text.

Its function is recorded as ``book()``. The brackets keep a user's ``delete`` or ``transfer`` apart from the operations of
the bundled workloads, which many checkers know by name. The invocation's value is a dict of all encoded arguments, and
the completion's value is the plain result (``values.py``).
"""

from typing import Any

from harness.text.abridging import shortened
from harness.workloads.specified.values import error_of

BRACKETS = "()"
SPECIFICATION_ATTRIBUTE = ".specification"
"""The model of a specification is named ``FILE.py:Class.specification``."""
MAX_CHARACTERS = 120


def recorded_name(operation: str) -> str:
    return operation + BRACKETS


def is_call(function: str) -> bool:
    return function.endswith(BRACKETS)


def operation_name(function: str) -> str:
    return function.removesuffix(BRACKETS)


def show_call(function: str, arguments: dict[str, Any] | None) -> str:
    """Such as ``book(room='red', guest='v0017')``."""
    shown = ", ".join(f"{name}={show_value(value)}" for name, value in (arguments or {}).items())
    return f"{operation_name(function)}({shown})"


def show_answered(function: str, arguments: dict[str, Any] | None, result: Any) -> str:
    """Such as ``cancel(room='red', guest='v0017') returned True``."""
    return f"{show_call(function, arguments)} {show_result(result)}"


def show_result(result: Any) -> str:
    """Such as ``returned True`` or ``raised NotFound``."""
    error = error_of(result)
    return f"raised {error}" if error else f"returned {show_value(result)}"


def show_value(value: Any) -> str:
    """A plain or encoded value, in Python's notation."""
    return shortened(_text(value), MAX_CHARACTERS)


def _text(value: Any) -> str:
    if type(value) is list:
        return f"[{', '.join(map(_text, value))}]"
    if type(value) is not dict:
        return repr(value)
    content: Any
    tag, content = next(iter(value.items()), ("", ""))
    if len(value) != 1 or not (str(tag).startswith("<") and tag.endswith(">")):
        return "{" + ", ".join(f"{key!r}: {_text(item)}" for key, item in value.items()) + "}"
    if tag == "<enum>":
        class_name, member = content
        return f"{class_name.partition(':')[2]}.{member}"
    if tag == "<object>":
        class_name, fields = content
        return show_call(class_name.partition(":")[2], fields)
    return f"{tag[1:-1]}({_text(content)})"
