"""Formats values as Python source for the generated system file."""

import msgspec

from harness.programs.servers.containers.from_compose.deferred import DeferredEnvironment
from harness.systems.image import Image
from harness.systems.service import Service

COLUMNS = 120
INDENT = "    "


def assignment(name: str, value: object) -> str:
    """An attribute of the class."""
    return _lines(f"{name} = ", value, INDENT)


def _lines(label: str, value: object, indent: str) -> str:
    """One line if it fits, or else a line for each item."""
    line = f"{indent}{label}{_one_line(value)}"
    opening, items, closing = _parts(value)
    if len(line) < COLUMNS or not items:
        return line
    body = "".join(f"{_lines(key, item, indent + INDENT)},\n" for key, item in items)
    return f"{indent}{label}{opening}\n{body}{indent}{closing}"


def _one_line(value: object) -> str:
    opening, items, closing = _parts(value)
    return opening + ", ".join(label + _one_line(item) for label, item in items) + closing


def _parts(value: object) -> tuple[str, list[tuple[str, object]], str]:
    """The opening text, the items with their labels, and the closing text."""
    if isinstance(value, Image | Service):
        default = type(value)(value.name)
        fields = msgspec.structs.asdict(value).items()
        changed = [(f"{key}=", item) for key, item in fields if repr(item) != repr(getattr(default, key))]
        return f"{type(value).__name__}(", [("", value.name), *changed], ")"
    if isinstance(value, DeferredEnvironment):
        files = [("env_file=", value.files)] if value.files else []
        return "variables.environment(", [("", value.listed), *files], ")"
    if type(value) is dict:
        return "{", [(f"{key!r}: ", item) for key, item in value.items()], "}"
    if type(value) is list:
        return "[", [("", item) for item in value], "]"
    return repr(value), [], ""
