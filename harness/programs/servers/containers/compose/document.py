"""Parses the YAML of one Compose file. Every scalar becomes a string, spelt as Compose would pass it to a container."""

import re
from decimal import Decimal
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from harness.errors import UserError
from harness.systems.variables.text_file import read_text

VALUES_MAX = 100_000
_PLAIN = "!plain"
_INTEGER = re.compile(r"[-+]?(0[xX][\da-fA-F]+|0[oO]?[0-7]+|0[bB][01]+|[1-9]\d{0,19}|0)")
_FLOAT = re.compile(r"[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d{1,2})?")


class Replacement(NamedTuple):
    """A value tagged ``!override``, or None for ``!reset``.

    It replaces an earlier file's value instead of extending it.
    """

    value: Any


def read_documents(file: Path) -> list[Any]:
    """Raises UserError."""
    documents = []
    try:
        loader = _loader(read_text(file))
        while loader.check_node():
            node = loader.get_node()
            if _expanded_size(node) > VALUES_MAX:
                raise UserError(f"{file} has more than {VALUES_MAX:,} values once its aliases are expanded")
            documents.append(loader.construct_document(node))
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        raise UserError(f"{file} is not valid YAML: {' '.join(str(error).split())}") from None
    return documents


def _loader(text: str) -> Any:
    """PyYAML follows YAML 1.1, in which ``no`` is False and ``22:22`` a number. Compose does not.

    So of its *resolvers*, which guess the type of an unquoted scalar, only those for null and ``<<`` are kept. They are
    listed by the scalar's first character. One under None, which is tried last, sends the rest to ``_plain_scalar``.
    """
    loader = yaml.SafeLoader(text)
    loader.yaml_implicit_resolvers = {
        first: [(tag, pattern) for tag, pattern in resolvers if tag.endswith((":null", ":merge"))]
        for first, resolvers in loader.yaml_implicit_resolvers.items()
    }
    loader.yaml_implicit_resolvers[None] = [(_PLAIN, re.compile(""))]
    loader.yaml_constructors = loader.yaml_constructors | {
        _PLAIN: lambda loader, node: _plain_scalar(loader.construct_scalar(node)),
        "!reset": lambda loader, node: Replacement(None),
        "!override": _override,
    }
    return loader


def _override(loader: Any, node: Any) -> Replacement:
    if isinstance(node, yaml.MappingNode):
        return Replacement(loader.construct_mapping(node, deep=True))
    if isinstance(node, yaml.SequenceNode):
        return Replacement(loader.construct_sequence(node, deep=True))
    return Replacement(node.value)  # Compose keeps a tagged scalar as it is written, even ``010`` and ``null``


def _plain_scalar(text: str) -> str:
    """Compose parses unquoted numbers and booleans, and prints them again.

    For example, ``010`` becomes 8, and ``1.50`` becomes 1.5.
    """
    if text in ("True", "TRUE", "False", "FALSE"):
        return text.lower()
    digits = text[:1] + text[1:].replace("_", "")
    if _INTEGER.fullmatch(digits):
        is_octal = re.match(r"[-+]?0\d", digits)
        return str(int(digits, 8 if is_octal else 0))
    if not _FLOAT.fullmatch(digits):
        return text
    number = Decimal(repr(float(digits))).normalize()
    exponent = number.adjusted()
    if -4 <= exponent < 6:  # as Go prints a float
        return f"{number:f}"
    return f"{number.scaleb(-exponent):f}e{exponent:+03}"


def _expanded_size(document: Any) -> int:
    """The number of values if each alias were a copy. A few nested aliases can make that exponential."""

    @cache
    def size(node: Any) -> int:
        if isinstance(node, yaml.MappingNode):
            return 1 + sum(size(key) + size(value) for key, value in node.value)
        if isinstance(node, yaml.SequenceNode):
            return 1 + sum(map(size, node.value))
        return 1

    return size(document)
