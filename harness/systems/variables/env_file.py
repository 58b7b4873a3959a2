"""The format of ``.env`` and ``env_file``. Error messages never quote a line, which may hold a secret."""

import re
from collections.abc import Callable
from pathlib import Path

from harness.errors import UserError
from harness.systems.variables.interpolation import Lookup, escaped, interpolate
from harness.systems.variables.text_file import read_text

_BLANK = re.compile(r"(?:\s+|#.*)*+")  # white space and comments
_NAME = re.compile(
    r"""(?:export[ \t]+)?
        (?P<name>[\w.\[\]-]+) [ \t]*
        (?: (?P<assigns>[=:]) [ \t]* | $ )""",
    re.MULTILINE | re.VERBOSE,
)
_VALUE = re.compile(
    r"""  '(?P<single> (?:\\.|[^'\\])*+ )'    # taken literally; like the next, it may span lines
        | "(?P<double> (?:\\.|[^"\\])*+ )"    # with escapes and variables
        | (?!['"]) (?P<bare>[^\n]*)           # with variables
    """,
    re.DOTALL | re.VERBOSE,
)
_ESCAPE = re.compile(r"\\(?:(?P<octal>0[0-3][0-7]{2})|(?P<letter>.))")
_ESCAPES = dict(zip('abfnrtv"\\$', '\a\b\f\n\r\t\v"\\$', strict=True))


def read_env_file(file: Path, lookup: Lookup, on_unset: Callable[[str], None]) -> dict[str, str]:
    """``lookup`` takes precedence over earlier lines, and supplies the value of a bare name. Raises UserError."""
    text = read_text(file)
    found: dict[str, str] = {}

    def lookup_or_earlier(name: str) -> str | None:
        value = lookup(name)
        return found.get(name) if value is None else value

    position = _after_blanks(text, 0)
    while position < len(text):
        try:
            name, template, end = _statement(text, position)
            value = lookup(name) if template is None else interpolate(template, lookup_or_earlier, on_unset)
        except ValueError as error:
            line = text.count("\n", 0, position) + 1
            raise UserError(f"{file}, line {line}: {error}") from None
        if value is not None:
            found[name] = value
        position = _after_blanks(text, end)
    return found


def read_raw_env_file(file: Path, lookup: Lookup) -> dict[str, str]:
    """Read a file with ``format: raw``, in which quotes and dollar signs are ordinary characters."""
    found = {}
    for line in read_text(file).split("\n"):
        name, assigns, written = line.lstrip().partition("=")
        if not name or name.startswith("#"):
            continue
        value = written if assigns else lookup(name)
        if value is not None:
            found[name] = value
    return found


def _after_blanks(text: str, position: int) -> int:
    blanks = _BLANK.match(text, position)
    assert blanks is not None
    return blanks.end()


def _statement(text: str, position: int) -> tuple[str, str | None, int]:
    """The name, the value as a template (None for a bare name), and where the statement ends."""
    head = _NAME.match(text, position)
    if head is None:
        raise ValueError("expected NAME=VALUE")
    if not head["assigns"]:
        return head["name"], None, head.end()
    value = _VALUE.match(text, head.end())
    if value is None:
        raise ValueError(f"the value of {head['name']} has no closing quote")
    if value["single"] is not None:
        template = escaped(value["single"].replace("\\'", "'"))
    elif value["double"] is not None:
        template = _ESCAPE.sub(_unescape, value["double"])
    else:
        template = value["bare"].partition(" #")[0].rstrip()
    return head["name"], template, value.end()


def _unescape(escape: re.Match[str]) -> str:
    if escape["octal"]:
        return chr(int(escape["octal"], 8))
    return escaped(_ESCAPES.get(escape["letter"], escape[0]))
