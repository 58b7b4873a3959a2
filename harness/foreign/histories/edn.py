"""A parser for EDN, Clojure's data notation. ``forms`` streams the maps of a file, one megabyte at a time.

It supports maps, vectors, lists, sets, strings, numbers (including ``1/2``, ``12N``, ``0x1F``, ``1.5M`` and ``##Inf``),
``nil``, booleans, keywords, symbols and characters. It drops comments, discarded forms (``#_``), metadata (``^:m``) and
tags (``#jepsen.history.Op{…}``). Keywords keep their colon, so ``:a`` and ``"a"`` differ.
"""

import re
from collections.abc import Iterator
from fractions import Fraction
from pathlib import Path
from typing import Any, BinaryIO

from harness.checkers.linearizability.history import Truth, freeze
from harness.foreign.histories.events import FormatError, decode_utf8

CHUNK_BYTES = 1 << 20
TOKEN = re.compile(
    r"#\{|#_|[{}\[\]()]"  # a bracket, or the discard mark
    r'|"(?:[^"\\]|\\.)*"?'  # a string, perhaps cut off
    r"|;[^\n]*"  # a comment
    r'|\\.[^\s,{}\[\]()";]*'  # a character
    r'|[^\s,{}\[\]()";\\]+',  # any other atom
    re.DOTALL,
)
_CLOSERS = {"{": "}", "[": "]", "(": ")", "#{": "}"}
_NUMBER = re.compile(r"([+-]?)(?:(0|[1-9]\d*)|0[xX]([\da-fA-F]+)|0([0-7]+)|(\d\d?)[rR](\w+))N?$")
_SPECIAL = frozenset({"##Inf", "##-Inf", "##NaN"})
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", '"': '"', "\\": "\\", "b": "\b", "f": "\f"}


class Incomplete(Exception):
    """Raised if a form continues in the next chunk of the file.

    ``at`` is the index of the form's first token, if known.
    """

    def __init__(self, at: int = 0) -> None:
        super().__init__(at)
        self.at = at


class ParseError(Exception):
    def __init__(self, token: int, what: str) -> None:
        super().__init__(what)
        self.token = token


_atoms: dict[str, Any] = {"nil": None, "true": Truth.TRUE, "false": Truth.FALSE}


def parse_atom(token: str) -> Any:
    """The value of a non-bracket token. Short ones are cached."""
    if token in _atoms:
        return _atoms[token]
    first = token[0]
    value: Any = token
    if first == '"':
        value = _ESCAPE.sub(_unescape, token[1:-1])
    elif first == "\\":
        value = _character(token[1:])
    elif token in _SPECIAL:
        return float(token[2:])
    elif first in "+-0123456789":
        value = int(token) if first in "123456789" and token.isdecimal() else _parse_number(token)
        if type(value) is int:
            return value
    if len(_atoms) < 10_000 and len(token) < 40:
        _atoms[token] = value
    return value


def _unescape(escape: re.Match[str]) -> str:
    text = escape[1]
    return chr(int(text[1:], 16)) if len(text) == 5 else _ESCAPES.get(text, text)


def _character(name: str) -> str:
    if len(name) == 5 and name[0] == "u":
        return chr(int(name[1:], 16))
    return {"newline": "\n", "space": " ", "tab": "\t", "return": "\r"}.get(name, name)


def _parse_number(token: str) -> Any:
    """Integers (``-3``, ``12N``, ``0x1F``, ``017``, ``2r101``), ratios, floats, decimals (``1.5M``).

    All else is a symbol.
    """
    try:
        integer = _NUMBER.match(token)
        if integer is not None:
            sign, decimal, hexadecimal, octal, base, digits = integer.groups()
            if decimal:
                value = int(decimal)
            elif hexadecimal:
                value = int(hexadecimal, 16)
            elif octal:
                value = int(octal, 8)
            else:
                value = int(digits, int(base))
            return -value if sign == "-" else value
        if "/" in token:
            ratio = Fraction(token)
            return ratio.numerator if ratio.denominator == 1 else ratio
        return float(token.rstrip("M"))
    except ValueError, ZeroDivisionError:
        return token


def parse(tokens: list[str], at: int) -> tuple[Any, int]:
    """Return (form, index of the next token). Forms other than maps are hashable. Raises Incomplete or ParseError."""
    if at >= len(tokens):
        raise Incomplete
    token = tokens[at]
    if token in ("}", "]", ")"):
        raise ParseError(at, f"a {token!r} that closes nothing")
    if token not in _CLOSERS:
        after = _skip_prefixes(tokens, at)
        if after > at:
            return parse(tokens, after)
        return parse_atom(token), at + 1
    return _parse_collection(tokens, at)


def _parse_collection(tokens: list[str], at: int) -> tuple[Any, int]:
    """Like ``parse``, at an opening bracket. Atoms are handled inline, because most tokens are atoms.

    A nested map is frozen into a tuple of pairs, so that its container is hashable. Only a map's values stay dicts.
    """
    opener = tokens[at]
    closer = _CLOSERS[opener]
    count = len(tokens)
    items: list[Any] = []
    at += 1
    while at < count and (token := tokens[at]) != closer:
        if token in _atoms:
            items.append(_atoms[token])
            at += 1
        elif token[0] not in "#^{}[]()":
            items.append(parse_atom(token))
            at += 1
        elif token == "#_":
            _, at = parse(tokens, at + 1)
        else:
            item, at = parse(tokens, at)
            is_map_value = opener == "{" and len(items) % 2
            items.append(freeze(item) if type(item) is dict and not is_map_value else item)
    if at == count:
        raise Incomplete
    if opener == "#{":
        return frozenset(items), at + 1
    if opener != "{":
        return tuple(items), at + 1
    if len(items) % 2:
        raise ParseError(at, "a map with an odd number of forms")
    return dict(zip(items[0::2], items[1::2], strict=True)), at + 1


def _skip_prefixes(tokens: list[str], at: int) -> int:
    """Skip the prefixes of a form.

    A prefix is a discarded form, metadata (``^:m``, ``^{…}``), or a tag (including ``#`` of ``#"…"``).
    """
    token = tokens[at]
    if token in ("#_", "^"):
        _, after = parse(tokens, at + 1)
        return after
    is_tag = token[0] == "#" and token not in _SPECIAL and token[1:2] not in ("{", "'")
    if is_tag or token[0] == "^":
        return at + 1
    return at


def read_value(text: str) -> Any:
    """Parse the text as one EDN form. If it is not exactly one form, return the text unchanged."""
    tokens = TOKEN.findall(text)
    try:
        value, end = parse(tokens, 0)
    except ParseError, Incomplete:
        return text
    return value if end == len(tokens) else text


def freeze_map(value: Any) -> Any:
    return freeze(value) if type(value) is dict else value


def forms(
    file: BinaryIO, path: Path | str, notes: list[str], wanted: object = None, *, carry: bytes = b"", line: int = 1
) -> Iterator[tuple[dict[Any, Any], int]]:
    """Every top-level map, or map in a top-level vector or list, with its first line. Raises FormatError.

    ``carry``: text already read from the file, starting at ``line``. A truncated last form is skipped, with a note.
    ``wanted`` is ignored: maps have all their fields.
    """
    while True:
        data = file.read(max(CHUNK_BYTES, len(carry)))  # doubling keeps the time for one huge form linear
        buffer = carry + data
        is_last = not data
        cut = len(buffer) if is_last else _character_boundary(buffer)
        text = decode_utf8(buffer[:cut], path, line)
        matches, end = _complete_tokens(text, is_last=is_last)  # the text from ``end`` on is carried over
        counted = 0  # ``line`` is the line of this offset in the text
        try:
            for at, form in _maps([match[0] for match in matches]):
                start = matches[at].start()
                line += text.count("\n", counted, start)
                counted = start
                yield form, line
        except Incomplete as open_form:
            end = matches[open_form.at].start()
        except ParseError as bad:
            raise FormatError(path, line + text.count("\n", counted, matches[bad.token].start()), str(bad)) from None
        line += text.count("\n", counted, end)
        carry = text[end:].encode() + buffer[cut:]
        if is_last:
            break
    if carry:
        notes.append(f"line {line}: the last operation is incomplete and was skipped")


def _character_boundary(data: bytes) -> int:
    """An offset near the end that is not inside a multi-byte character: just after the last newline or brace."""
    return max(data.rfind(b"\n"), data.rfind(b"}")) + 1


def _complete_tokens(text: str, *, is_last: bool) -> tuple[list[re.Match[str]], int]:
    """The tokens of a chunk without its comments, and the offset at which the unread text begins."""
    matches = list(TOKEN.finditer(text))
    end = len(text)
    if matches and not is_last:
        end = matches.pop().start()  # the last token may continue in the next chunk
    if ";" in text:
        matches = [match for match in matches if not match[0].startswith(";")]
    return matches, end


def _maps(tokens: list[str]) -> Iterator[tuple[int, dict[Any, Any]]]:
    """Yield (index of its first token, map) for each top-level map. Raises Incomplete at an unfinished form."""
    at = 0
    while at < len(tokens):
        start = at
        token = tokens[at]
        try:
            if token == "{":
                form, at = parse(tokens, at)
                yield start, form
            elif token in "[]()":
                at += 1
            elif (after := _skip_prefixes(tokens, at)) > at:
                at = after
            else:
                example = "{:type :invoke, :process 0, :f :read, :value nil}"
                raise ParseError(at, f"expected a map such as {example}, found {token}")
        except Incomplete:
            raise Incomplete(start) from None


def maps_on_line(text: str) -> list[dict[Any, Any]] | None:
    """The maps on a line that has only complete maps, possibly in brackets; otherwise None."""
    tokens = [token for token in TOKEN.findall(text) if token[0] != ";"]
    if "#_" in tokens:
        return None
    try:
        return [form for _, form in _maps(tokens)]
    except Incomplete, ParseError:
        return None
